/** The leader's part of a rollback. `state-machine/features/rollback/plan.ts` has the overview. */
import {
  createRefusal,
  DecoraftError,
  getErrorMessageWithoutCode,
  hasCode,
  NO_BYTES,
  sleep,
} from '../../base/index.js';
import {
  addStrandedCalls,
  encodeProposal,
  getNodeName,
  GROUP_METHOD,
  type MachineDefinition,
  type RollbackRequest,
  type RollbackStep,
  type StrandedCalls,
  type StrandedReport,
  type StrandedRequest,
} from '../../protocol/index.js';
import { type Caller, decodeValue, encodeValue, type Method } from '../../rpc/index.js';
import {
  mayStrandCalls,
  planRollback,
  searchStrandedCalls,
  toActivatedOperations,
} from '../../state-machine/index.js';
import { getMemberIds } from '../common/members.js';
import { getLeaderNode, getStartedNode, type GroupHost } from '../node/group-host.js';
import type { RaftNode } from '../node/raft-node.js';
import { callPeer } from '../peers/call-peer.js';
import type { ActiveMachines } from '../snapshots/catch-up.js';

/** A member that is down delays a rollback by at most this time. */
const CHECK_TIMEOUT_MS = 500;
/** The search for stranded calls lets other work run after each slice, and must end before its request times out. */
const SEARCH_SLICE_MS = 10;
const SEARCH_LIMIT_MS = 1_000;

/** Switches applications to the releases that an operator has chosen, or that the root of a split group runs. */
export class Rollbacks {
  readonly methods: readonly Method[] = [
    { kind: 'unary', name: GROUP_METHOD.checkMachines, handle: (payload) => this.#checkMachines(payload) },
    { kind: 'unary', name: GROUP_METHOD.activeMachines, handle: () => this.#listActive() },
  ];
  readonly #host: GroupHost;
  readonly #service: number;

  constructor(host: GroupHost, service: number) {
    this.#host = host;
    this.#service = service;
  }

  /** See `AdminService.rollBack`. */
  async rollBack(request: RollbackRequest, caller: Caller | undefined): Promise<readonly RollbackStep[]> {
    const node = getLeaderNode(this.#host);
    await node.reads.linearize();
    node.replica.assertRoot('roll back');
    const planned = planRollback(node.replica, request);
    const steps = planned.map(({ step }) => step);
    if (request.isDryRun) return steps;

    const refusal = steps.find((step) => step.refusal !== undefined)?.refusal;
    if (refusal !== undefined) throw new DecoraftError('InvalidArgument', refusal);
    const due = planned.filter(({ step }) => step.from !== step.to);
    const definitions = due.flatMap((each) => each.definitions);
    if (due.length > 0) await this.switchTo(node, definitions, caller);
    for (const { step } of due) {
      const message = step.isCancellation
        ? `an operator has cancelled the switch of ${step.application} to release ${step.from}`
        : `an operator has switched ${step.application} from release ${step.from} to ${step.to}`;
      this.#host.ports.logger.log('warn', message, { principal: caller?.principal.id });
    }
    return steps;
  }

  /** See `AdminService.findStrandedCalls`. */
  async findStranded(request: StrandedRequest): Promise<StrandedReport> {
    const node = getLeaderNode(this.#host);
    await node.reads.linearize();
    const { replica } = node;
    const definitions =
      'targets' in request
        ? request.targets
        : planRollback(replica, request.rollback).flatMap((each) => each.definitions);
    const targets = definitions.filter((definition) => mayStrandCalls(replica, definition));
    const found = await this.#search(node, targets);
    return { ...found, targets, children: replica.childGroups };
  }

  async #search(
    node: RaftNode,
    targets: readonly MachineDefinition[],
  ): Promise<Pick<StrandedReport, 'calls' | 'isComplete'>> {
    const { clock } = this.#host.ports;
    const totals = new Map<string, StrandedCalls>();
    const startMs = clock.monotonicMs();
    let sliceStartMs = startMs;
    for (const call of searchStrandedCalls(node.replica, targets)) {
      if (call) addStrandedCalls(totals, call);
      if (clock.monotonicMs() - sliceStartMs < SEARCH_SLICE_MS) continue;
      await sleep(clock, 0);
      sliceStartMs = clock.monotonicMs();
      // A node that no longer leads may have replaced or closed its state.
      const mustEnd = getLeaderNode(this.#host) !== node || sliceStartMs - startMs > SEARCH_LIMIT_MS;
      if (mustEnd) return { calls: [...totals.values()], isComplete: false };
    }
    return { calls: [...totals.values()], isComplete: true };
  }

  /** @throws DecoraftError `SchemaMismatch` if a member lacks the code, or the code refuses the state. */
  async switchTo(node: RaftNode, machines: readonly MachineDefinition[], caller?: Caller): Promise<void> {
    const { activations } = node.replica.machines;
    const replaces = machines.map(({ machine }) => activations.of(machine)?.release ?? 0);
    // A member that is down has run the active release, and so has the earlier ones. It may lack a later one.
    const needsAll = machines.some((each, at) => toActivatedOperations(each).release > replaces[at]!);
    const members = getMemberIds(node.status().configuration);
    await Promise.all(members.map((id) => this.#checkMember(node, id, encodeValue(machines), needsAll)));

    const proposal = encodeProposal({ kind: 'agree-machines', onlyFirst: false, machines, replaces });
    const { effects = [] } = await node.proposer.proposeStamped(proposal, caller);
    const failed = effects.find((effect) => effect.kind === 'migration-failed');
    if (failed) {
      const problem = `${failed.application} keeps its release, because the other one refuses the state of ${failed.machine}`;
      throw new DecoraftError('SchemaMismatch', `${problem}: ${failed.message}; deploy a corrected release`);
    }
    if (!effects.some(({ kind }) => kind === 'machine-agreed' || kind === 'release-staged'))
      throw createRefusal(
        'SchemaMismatch',
        'the group has just switched to another release; check it, and retry',
      );
  }

  async #checkMember(node: RaftNode, id: string, payload: Uint8Array, mustRespond: boolean): Promise<void> {
    const address = node.members.findAddress(id) ?? '';
    const method = GROUP_METHOD.checkMachines;
    const call = { address, service: this.#service, method, payload, timeoutMs: CHECK_TIMEOUT_MS };
    try {
      if (id === node.id) this.#checkMachines(payload);
      else await callPeer(this.#host.ports, call);
    } catch (thrown) {
      const name = getNodeName(id);
      if (hasCode(thrown, 'SchemaMismatch'))
        throw createRefusal('SchemaMismatch', `node ${name} ${getErrorMessageWithoutCode(thrown)}`);
      if (mustRespond)
        throw createRefusal('Unavailable', `node ${name} did not confirm that it has the release; start it`);
    }
  }

  #checkMachines(payload: Uint8Array): Uint8Array {
    const { upgrades } = getStartedNode(this.#host).replica;
    for (const definition of decodeValue(payload) as readonly MachineDefinition[]) {
      try {
        upgrades.assertRunnable(definition);
      } catch (cause) {
        const { application, code, release } = toActivatedOperations(definition);
        const remedy = `deploy a build that has it; \`npx decoraft release --from ${code?.id}\` adds it to a project`;
        throw new DecoraftError(
          'SchemaMismatch',
          `cannot run release ${release} of ${application}; ${remedy}`,
          {
            cause,
          },
        );
      }
    }
    return NO_BYTES;
  }

  #listActive(): Uint8Array {
    const { machines, visibleIndex } = getStartedNode(this.#host).replica;
    return encodeValue({ index: visibleIndex, machines: machines.activations.all } satisfies ActiveMachines);
  }
}
