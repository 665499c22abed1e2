import { ByteReader, createRefusal, DecoraftError, NO_BYTES } from '../../base/index.js';
import {
  decodeProposal,
  GROUP_METHOD,
  type RepairResponse,
  type RepairStatus,
} from '../../protocol/index.js';
import { type CallContext, decodeValue, encodeValue, type Method } from '../../rpc/index.js';
import { findErasedInRepair } from '../common/erased.js';
import { getLeaderNode, type GroupHost } from '../node/group-host.js';

/** A hold ends by itself, because the operator's computer may fail. */
const MAX_HOLD_MS = 1_000;

/**
 * Logs the repairs of an operator.
 *
 * A repair only applies to an entity that has not changed since it was computed. For a busy entity, that
 * would never happen. So the operator can make the leader refuse new commands for a moment, which clients
 * then repeat. The hold covers the whole group, because the commands of any key may send messages to that
 * entity.
 */
export class RepairService {
  readonly methods: readonly Method[] = [
    {
      kind: 'unary',
      name: GROUP_METHOD.repair,
      handle: (payload, call) => this.#repair(payload, call).then(encodeValue),
    },
    { kind: 'unary', name: GROUP_METHOD.holdCommands, handle: (payload) => this.#hold(payload) },
  ];
  readonly #host: GroupHost;
  #heldUntilMs: number | undefined;

  constructor(host: GroupHost) {
    this.#host = host;
  }

  /** @throws DecoraftError `Unavailable` during a hold. */
  assertNotHeld(): void {
    if (this.#heldUntilMs === undefined) return;
    if (this.#host.ports.clock.monotonicMs() < this.#heldUntilMs)
      throw createRefusal('Unavailable', 'an operator is repairing a busy entity; retry');
    this.#heldUntilMs = undefined;
  }

  async #hold(payload: Uint8Array): Promise<Uint8Array> {
    const { proposer } = getLeaderNode(this.#host);
    const isHeld = new ByteReader(payload).u8() === 1;
    this.#heldUntilMs = isHeld ? this.#host.ports.clock.monotonicMs() + MAX_HOLD_MS : undefined;
    // When this entry has been applied, so have the commands that were in flight.
    if (isHeld) await proposer.proposeOwn({ kind: 'advance-time' });
    return NO_BYTES;
  }

  async #repair(payload: Uint8Array, { caller }: CallContext): Promise<RepairResponse> {
    const repair = decodeProposal(payload);
    if (repair.kind !== 'repair')
      throw new DecoraftError('InvalidArgument', `expected a repair proposal, got ${repair.kind}`);
    const node = getLeaderNode(this.#host);
    // A new leader may not have applied the latest erasure yet.
    await node.reads.linearize();
    await node.snapshots.whenRestored();
    const { machines, split } = node.replica;
    const { key, machine, operator } = repair;
    split.assertReady();
    const reason = findErasedInRepair(node.replica, repair);
    if (reason) return { kind: 'refused', reason };
    // Before the entry, whose outcome this node may never see.
    this.#host.ports.logger.log('warn', 'an operator requests to repair an entity', {
      operator,
      principal: caller?.principal.id,
      machine: machines.findName(machine),
      key,
    });
    const { index, outcome } = await node.proposer.proposeStamped(payload, caller);
    if (outcome.kind === 'value') return { kind: decodeValue(outcome.value) as RepairStatus, index };
    if (outcome.code === 'Moved') return { kind: 'moved', group: split.findRoute(key)! };
    return { kind: 'refused', reason: outcome.message };
  }
}
