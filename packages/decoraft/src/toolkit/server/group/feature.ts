/**
 * # Features
 *
 * A feature attaches to each group of a server, as the membership does. The toolkit only knows it through the interfaces
 * here. It may bring three things, and each is optional:
 *
 * - Replicated state, with its own entries and its own section of snapshots: see `ReplicaFeature`.
 * - Services for operators: see `OperatorService`.
 * - Work of each node, such as checks, duties and metrics: see {@link FeaturePart}.
 */
import type { Principal } from '../../base/index.js';
import type { DashboardSource } from '../../dashboard/index.js';
import type { Duty } from '../../host/index.js';
import type { GroupLimits, Proposal } from '../../protocol/index.js';
import type { Method, Service } from '../../rpc/index.js';
import type { RpcServer } from '../../rpc/server/index.js';
import type { FeatureClass, Replica, StateMachine } from '../../state-machine/index.js';
import type { GroupStatus } from './group-status.js';
import type { OperatorServiceClass } from './operator-service.js';

/** A group whose machines clients can call through this node. */
export interface ServedGroup {
  readonly group: string;
  readonly limits: GroupLimits;
  readonly machines: ReadonlyMap<string, StateMachine>;
}

/** An item of the option `features` of a `RaftService`. Import it from `decoraft/features/NAME`. */
export interface Feature {
  readonly name: string;
  /** @internal */
  readonly state?: FeatureClass;
  /** @internal By name. A server has one instance of each for all its groups. */
  readonly services?: Readonly<Record<string, OperatorServiceClass>>;
  /** @internal The machines whose calls `state` handles itself. Listed so that the option `roles` may name them. */
  readonly machines?: ReadonlyMap<string, StateMachine>;
  /** @internal Called once for each group of a server, before its machines are registered. */
  readonly attach?: (group: GroupStatus) => FeaturePart | undefined;
  /** @internal */
  readonly inTests?: new (group: TestGroup) => LeaderWork;
  /** @internal Called before groups start. Throws to refuse their machines. */
  readonly checkMachines?: (groups: readonly ServedGroup[], server: RpcServer) => void;
}

/** The single replica of a `testMachine`. */
export interface TestGroup {
  readonly replica: Replica;
  readonly services: Readonly<Record<string, Service>>;
  readonly getTimeMs: () => number;
  readonly apply: (proposal: Proposal, principal: Principal | undefined) => unknown;
}

/** Does for a `testMachine` the work that the feature does on a leader, using the clock of the test. */
export interface LeaderWork {
  readonly nextDueMs: number;
  /** Resolves when no work is left before {@link nextDueMs}. */
  settle(): Promise<void>;
}

/** The part of a feature in one group on one node. */
export interface FeaturePart extends Duty, DashboardSource {
  /** Further methods of the group's own service, which other nodes call. Each must state its `access`. */
  readonly methods?: readonly Method[];
  /** Adds the feature's metrics to the group's metrics. */
  measure?(out: Metrics): Promise<void> | void;
  /** Set if the feature copies the log to another place. A group has at most one. */
  readonly logCopy?: LogCopy;
}

export interface LogCopy {
  /** Returns the last entry that the copy has. Never rejects. */
  readIndex(): Promise<number>;
  /** Returns the last entry up to `through` that a compaction may delete. Never rejects. */
  limitCompaction(through: number): Promise<number>;
}

/** Receives metrics in the data model of Prometheus. */
export interface Metrics {
  with(labels: Readonly<Record<string, string>>): Metrics;
  /** Returns a name that the application has chosen, or a pseudonym if the reader of the metrics may not see it. */
  readonly mask: (name: string) => string;
  gauge(name: string, help: string, value: number | boolean | undefined): void;
  counter(name: string, help: string, value: number): void;
}
