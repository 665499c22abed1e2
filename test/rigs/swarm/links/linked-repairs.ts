import type { StateMachine } from 'decoraft';
import { Candidate, type LinkedRepairProposal } from 'decoraft/internal/features/repair';
import { Split } from 'decoraft/internal/features/split';
import { localProject } from 'decoraft/internal/project';
import { machineId, operationId, type SessionId } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { getOriginal, type Replica } from 'decoraft/internal/state-machine';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { FullReplica } from '../../../support/replicas.js';
import { listReplicas, type Run } from '../feature.js';
import { requestAtLeaders } from './leaders.js';

const KEPT_PLANS = 4;

interface Command {
  readonly key: string;
  readonly method: string;
  readonly args: readonly unknown[];
  readonly onRepaired?: () => void;
}

/**
 * Returns a step of the operator that gives a command its effect by a repair of all keys that it changes. Each step
 * makes a plan, and sends any of the latest. So plans also arrive twice, or after some of their keys have changed.
 */
export function createRepairStep({ count, random }: Run, machine: string) {
  const plans: { readonly command: Command; readonly proposal: LinkedRepairProposal }[] = [];
  return (stage: Stage, command: Command): void =>
    requestAtLeaders(stage, machine, 'linked repair', async (raft, { proposer, snapshots }) => {
      await snapshots.whenRestored();
      const type = getOriginal(raft.machines.get(machine)!).constructor as new () => StateMachine;
      const isLeading = listReplicas(stage).includes(raft) && raft.isLeader;
      const proposal = isLeading && planRepair(raft.replica, machine, type, command);
      if (proposal) plans.push({ command, proposal });
      if (plans.length === 0) return;
      const plan = random() < 0.5 ? plans.at(-1)! : choose(random, plans.slice(-KEPT_PLANS));
      const { index, outcome } = await proposer.proposeOwn(plan.proposal);
      const status = outcome.kind === 'value' ? (decodeValue(outcome.value) as string) : outcome.code;
      count(`repair-${status}`, String(index));
      if (status === 'repaired') plan.command.onRepaired?.();
    });
}

/** Passes a command to a candidate that the replica has not run, and returns the repairs for that difference. */
export function planRepair(
  replica: Replica,
  name: string,
  type: new () => StateMachine,
  command: Command,
): LinkedRepairProposal | undefined {
  // A replay only sees the states between two entries.
  if (replica.appliedIndex !== replica.visibleIndex) return undefined;
  const { args, key, method } = command;
  if (!replica.get(Split).isReady || !replica.get(Split).holdsPartition(key.split('/')[0]!)) return undefined;
  const machine = machineId(name);
  const shadow = new FullReplica(replica.codec, { project: localProject });
  shadow.register(name, entities(type));
  const { release } = replica.machines.activations.of(machine)!;
  const candidate = new Candidate(shadow, { releases: new Map([[name, release]]) });
  const call = { machine, operation: operationId(method), args: encodeValue([key, ...args]) };
  const position = replica.commands.peekPosition(0 as SessionId, undefined);
  Array.from(candidate.followLinks(replica));
  candidate.beforeChange(replica, { machine, key });
  candidate.afterCommand(replica, call, position, { kind: 'value', value: encodeValue(undefined) });
  // The candidate must find the other keys by itself.
  const differences = [...candidate.compare(replica, new Set([`${name}/${key}`]))].filter((each) => !!each);
  shadow.close();
  if (differences.some(({ keepsTimers, remedy }) => keepsTimers || remedy.kind === 'impossible'))
    return undefined;
  const repairs = differences.flatMap(({ remedy }) => (remedy.kind === 'repair' ? remedy.repair : []));
  return repairs.length > 0 ? { kind: 'repair.linked', repairs } : undefined;
}
