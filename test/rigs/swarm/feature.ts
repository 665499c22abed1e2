import type { Cluster, LiveQuery, Unsubscribe } from 'decoraft/client';
import { MachineClient } from 'decoraft/generated/client';
import { hasCode, type Random } from 'decoraft/internal/base';
import type { Problem, VerdictProposal } from 'decoraft/internal/protocol';
import {
  type Extension,
  InvariantViolated,
  type TunedSimulationOptions,
  type Stage,
  type TraceEvent,
  type WorkloadContext,
} from 'decoraft/internal/testing';
import type { RaftService } from 'decoraft/parts';
import type { Draws } from './draws.js';
import type { Books } from './wallets/books.js';

/** Something that an application or its operator may do. `features/index.ts` lists them all. */
export interface Feature {
  readonly name: string;
  /** Earlier features of the list that are enabled with this one. */
  readonly needs?: readonly string[];
  /** Features that the simulator cannot run together with this one. If a seed draws both, they prevail. */
  readonly excludes?: readonly string[];
  /** Called once for each seed that has drawn the feature. */
  create(run: Run): Part;
}

/** One seed, as a feature sees it. */
export interface Run {
  readonly draws: Draws;
  /** For the operator's steps. Each client has its own. */
  readonly random: Random;
  readonly books: Books;
  readonly has: (feature: string) => boolean;
  /** Records that the feature has really had an effect at this time, by default now. */
  readonly note: (atMs?: number) => void;
  /** Counts a situation that the feature must reach. Audits repeat, so each subject counts only once. */
  readonly count: (situation: string, subject: string) => void;
  /** Ends the run with a violation, from code whose caller would catch it. */
  readonly fail: (thrown: unknown) => void;
}

/** The share of a feature in one run. Every function throws to report a violation. */
export interface Part
  extends
    Partial<Pick<TunedSimulationOptions, 'checks' | 'machines' | 'membership' | 'services' | 'settings'>>,
    Pick<Extension, 'createIsRevoked' | 'description' | 'expectsDivergence' | 'openSandbox' | 'periodMs'> {
  readonly security?: Pick<TunedSimulationOptions, 'access' | 'principals'>;
  /** Called once for each client. */
  readonly use?: (context: WorkloadContext) => User | readonly User[];
  /** A step of the operator; called every 100 ms during the faults. */
  operate?(stage: Stage): void;
  /** Called when the faults end. */
  finish?(stage: Stage): void;
  /** Receives the cluster's list of problems, once after the faults. */
  listed?(problems: readonly Problem[]): void;
  /** Called for each replica of a node, after every event of that node. */
  stepped?(raft: RaftService): void;
  observe?(event: TraceEvent): void;
  /** Checks the state by itself, so it also applies to a restored cluster. Retried until all work has settled. */
  audit?(client: Cluster, stage: Stage): Promise<void>;
  /** Called before the audit of a restored cluster, which has none of the users. */
  restored?(client: Cluster): Promise<void>;
  /** Called outside of the simulation, after it has passed. */
  afterwards?(ended: EndedRun): Promise<void>;
  /** Called at the very end, also after a violation. */
  close?(): void;
}

/** The share of a feature in one client. */
export interface User {
  /** May reject with the errors that faults cause. */
  round(): Promise<void> | void;
  /** Called after the last round. */
  stop?(): Promise<void> | void;
  /** Compares what the client has observed with the audited state. Retried like an audit. */
  verify?(): Promise<void> | void;
  /** Called last, before the client closes its connection. */
  leave?(): Promise<void>;
}

export interface EndedRun {
  readonly options: TunedSimulationOptions;
  readonly stage: Stage;
  /** Returns the verdicts in the whole log of a group. */
  readonly listVerdicts: (group: string) => readonly VerdictProposal[];
  /** Runs the audits of all features on a restored cluster. */
  readonly audit: (context: WorkloadContext, stage: Stage) => Promise<void>;
}

export function createViolation(fact: string, finding: string): InvariantViolated {
  return new InvariantViolated({ fact, finding, nodes: [], indexes: [] });
}

export function check(holds: boolean, fact: string, finding: string): asserts holds {
  if (!holds) throw createViolation(fact, finding);
}

/** Subscribes to a live query, and checks that it never fails for a reason that would pass by itself. */
export function follow<Value>(
  query: LiveQuery<Value>,
  fail: Run['fail'],
  listener: Parameters<LiveQuery<Value>['subscribe']>[0],
): () => void {
  return query.subscribe((snapshot) => {
    if (snapshot.error?.nextStep === 'try later')
      fail(createViolation('live-queries-wait', `a live query has failed with ${snapshot.error.message}`));
    listener(snapshot);
  });
}

export const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0);

/** The running replicas of all groups. */
export function listReplicas({ cluster }: Stage): readonly RaftService[] {
  return cluster.nodes
    .flatMap(({ placed, raft }) => (raft ? [raft, ...placed] : []))
    .filter(({ status }) => status);
}

/** Calls operations by name, so that a small machine needs no client of its own. */
export class Caller extends MachineClient {
  run<Result>(name: string, ...args: unknown[]): Promise<Result> {
    return this.command(name, args);
  }

  read<Result = number>(name: string, ...args: unknown[]): Promise<Result> {
    return this.query(name, args, 'linearizable');
  }

  watch<Result>(name: string, ...args: unknown[]): LiveQuery<Result> {
    type Twins = Record<string, (...args: unknown[]) => LiveQuery<Result>>;
    return this.liveQueries<Twins>({ [name]: 'session' })[name]!(...args);
  }

  listen(name: string, listener: (value: unknown) => void, ...args: unknown[]): Promise<Unsubscribe> {
    return this.subscribe(name, args, listener) as Promise<Unsubscribe>;
  }
}

/** Calls an entity, or without a key a single machine. */
export function call(client: Cluster, machine: string, key?: string): Caller {
  return key === undefined ? new Caller(client, machine) : Caller.entities(client, machine).get(key);
}

/** Whether a limit or a quota has refused a command, for now or for good. */
export function isAboveLimit(thrown: unknown): boolean {
  const isTooLarge = hasCode(thrown, 'InvalidArgument') && String(thrown).includes('can never fit');
  return isTooLarge || hasCode(thrown, 'Overloaded');
}
