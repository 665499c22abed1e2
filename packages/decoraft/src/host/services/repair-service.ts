import { ByteReader, createRefusal, DecoraftError, NO_BYTES } from '../../base/index.js';
import {
  decodeProposal,
  encodeProposal,
  GROUP_METHOD,
  listRepairs,
  MAX_LINKED_REPAIRS,
  type RepairProposal,
  type RepairResponse,
  type RepairStatus,
} from '../../protocol/index.js';
import { type CallContext, decodeValue, encodeValue, type Method } from '../../rpc/index.js';
import { findErasedInRepair } from '../common/erased.js';
import { getLeaderNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';

/** A hold ends by itself, because the operator's computer may fail. */
const MAX_HOLD_MS = 1_000;
const DIFFERS =
  'the cluster has another state than the plan shows, although no command has changed it; ' +
  'make a new plan, and if this remains, check your build with `decoraft history replay --check`';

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
    const proposal = decodeProposal(payload);
    if (proposal.kind !== 'repair' && proposal.kind !== 'linked-repair')
      throw new DecoraftError('InvalidArgument', `expected a repair proposal, got ${proposal.kind}`);
    const repairs = listRepairs(proposal);
    const node = getLeaderNode(this.#host);
    // A new leader may not have applied the latest erasure yet.
    await node.reads.linearize();
    await node.snapshots.whenRestored();
    const { machines, split } = node.replica;
    split.assertReady();
    let refusal = proposal.kind === 'linked-repair' ? checkLinked(node, repairs) : undefined;
    for (const repair of repairs) refusal ??= await this.#compare(node, repair);
    // After the comparison, during which an erasure may be applied.
    const [reason] = repairs.flatMap((repair) => findErasedInRepair(node.replica, repair) ?? []);
    if (reason) return { kind: 'refused', reason };
    if (refusal) return refusal;
    // Before the entry, whose outcome this node may never see.
    for (const { key, machine, operator } of repairs)
      this.#host.ports.logger.log('warn', 'an operator requests to repair an entity', {
        operator,
        principal: caller?.principal.id,
        machine: machines.findName(machine),
        key,
      });
    const logged = repairs.map((repair) => ({ ...repair, seenHash: undefined }));
    const { index, outcome } = await node.proposer.proposeStamped(
      encodeProposal(proposal.kind === 'repair' ? logged[0]! : { ...proposal, repairs: logged }),
      caller,
    );
    if (outcome.kind === 'value') return { kind: decodeValue(outcome.value) as RepairStatus, index };
    if (outcome.code === 'Moved') return { kind: 'moved', group: split.findRoute(repairs[0]!)! };
    return { kind: 'refused', reason: outcome.message };
  }

  /** Returns the response for a repair that would replace another state than its plan has shown. */
  async #compare(
    { replica, snapshots }: RaftNode,
    repair: RepairProposal,
  ): Promise<RepairResponse | undefined> {
    const pause = async (): Promise<void> => {
      await new Promise<void>((resolve) => this.#host.ports.soon(resolve));
      await snapshots.whenRestored();
    };
    try {
      const result = await replica.repairs.compare(repair, pause);
      if (result === 'changed') return { kind: 'changed', index: replica.appliedIndex };
      return result === 'differs' ? { kind: 'refused', reason: DIFFERS } : undefined;
    } catch (thrown) {
      const { code, message } = DecoraftError.from(thrown);
      if (code === 'Moved') return { kind: 'moved', group: replica.split.findRoute(repair)! };
      return { kind: 'refused', reason: message };
    }
  }
}

const refuse = (reason: string): RepairResponse => ({ kind: 'refused', reason });

/** Returns the refusal of linked repairs that the group cannot apply together. */
function checkLinked({ replica }: RaftNode, repairs: readonly RepairProposal[]): RepairResponse | undefined {
  const keyCount = new Set(repairs.map(({ key, machine }) => `${machine}/${key}`)).size;
  if (keyCount === 0 || keyCount > MAX_LINKED_REPAIRS || keyCount < repairs.length)
    return refuse(`a linked repair needs 1 to ${MAX_LINKED_REPAIRS} different keys; make a new plan`);
  if (new Set(repairs.map((repair) => replica.split.findRoute(repair))).size > 1)
    return refuse('a split has separated the linked keys; correct them with commands');
  return undefined;
}
