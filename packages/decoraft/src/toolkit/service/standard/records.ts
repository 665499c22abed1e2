import type {
  Operation,
  OperationKind,
  ParameterSchema,
  Schema,
  SourceSchema,
} from '../../protocol/index.js';

/** A machine of a group, on the node that replies. */
export interface MachineRecord {
  /** Registered name. */
  readonly name: string;
  /** ID in the log and on the wire: the stable hash of the name. */
  readonly id: number;
  readonly className: string;
  /** In the order of declaration. */
  readonly operations: readonly OperationRecord[];
}

export interface OperationRecord {
  readonly name: string;
  readonly id: number;
  readonly kind: OperationKind;
}

/** Selects a page of sessions. */
export interface SessionsQuestion {
  /**
   * Only returns sessions with a higher ID: pass the last ID of the previous page. By default starts with the
   * first.
   */
  readonly after?: number;
  /** Only returns the sessions of the principal with this ID. */
  readonly principal?: string;
  /** Maximum number of sessions, from 1 to 1,000. Default: 1,000. */
  readonly limit?: number;
}

export interface SessionsPage {
  /** Number of all sessions of the group, or of the selected principal. */
  readonly count: number;
  /** Sorted by ID, which is also the order of their age. */
  readonly sessions: readonly SessionRecord[];
  /** Whether there are further sessions after the last one. */
  readonly hasMore: boolean;
}

/** A client's session. The time of the last keep-alive is missing, because only the leader knows it. */
export interface SessionRecord {
  /** Rises with each session of the group. The ID of a brief session is at least 2⁵². */
  readonly id: number;
  /** ID of the principal that opened it; absent without authentication. */
  readonly principal?: string;
  /** The session expires after this time without a sign of life from its client. */
  readonly timeoutMs: number;
  /** Replies to commands that the client has not acknowledged yet. */
  readonly keptReplies: number;
  readonly keptReplyBytes: number;
  readonly subscriptions: number;
  /** Events of all subscriptions that the client has not acknowledged yet. */
  readonly pendingEvents: number;
}

export interface SubscriptionsQuestion {
  /** Only counts subscriptions of this session. By default counts all. */
  readonly session?: number;
}

export interface SubscriptionCounts {
  readonly count: number;
  /** By machine and event. Subscriptions to the same event with different arguments are added up. */
  readonly events: readonly EventSubscriptions[];
}

export interface EventSubscriptions {
  /** Registered name of the machine; `#` and its ID if the node that replies does not host it. */
  readonly machine: string;
  /** Name of the event; `#` and its ID if the node that replies does not know it. */
  readonly event: string;
  readonly count: number;
}

/** A machine or service registered on a node. */
export type Reflected = ReflectedService | ReflectedMachine;

export interface ReflectedService {
  readonly kind: 'service';
  readonly name: string;
  /** ID on the wire. */
  readonly id: number;
  /** Only for services with a generated table. */
  readonly className?: string;
  readonly methods: readonly ReflectedMethod[];
  /** Types that schemas refer to by name. */
  readonly types: Readonly<Record<string, Schema>>;
}

export interface ReflectedMethod {
  readonly name: string;
  readonly id: number;
  readonly kind: 'unary' | 'stream' | 'client-stream' | 'bidirectional-stream' | 'one-way';
  /** Only for services with a generated table. */
  readonly signature?: ReflectedSignature;
}

export interface ReflectedSignature {
  readonly parameters: readonly ParameterSchema[];
  readonly rest?: ParameterSchema;
  /** The parameter that is a stream, if any. */
  readonly source?: SourceSchema;
  /** Set for a `@sub`, whose method has the kind `stream`. */
  readonly isEvent?: true;
  /** Type of the result, or of each item if it is a stream. */
  readonly result: Schema;
}

export interface ReflectedMachine {
  readonly kind: 'machine';
  readonly name: string;
  /** ID in logs and calls. */
  readonly id: number;
  /** Name of the Raft group that hosts it. */
  readonly group: string;
  readonly className: string;
  readonly operations: readonly Operation[];
  readonly types: Readonly<Record<string, Schema>>;
}

/** Short description of a service or machine. */
export interface ReflectedName {
  readonly kind: 'service' | 'machine';
  readonly name: string;
  readonly id: number;
  /** Only for machines: name of the Raft group that hosts it. */
  readonly group?: string;
  /** Names of methods or of operations and events. */
  readonly members: readonly string[];
}

/**
 * Whether a service can be called. `unknown`: there is no service with this name. `not-serving`: the node is
 * shutting down or the status was set explicitly; for a Raft group and its machines also if no leader is
 * known or the node is not a member.
 */
export type HealthStatus = 'serving' | 'not-serving' | 'unknown';

/** Name of the built-in service that reports the health of a node. */
export const HEALTH_SERVICE = 'decoraft.health';

/** Name of the built-in service that describes what is registered on a node. */
export const REFLECTION_SERVICE = 'decoraft.reflection';

/** The amounts that one group keeps for a user. Each field has the name of the limit that it counts for. */
export interface UsageRecord {
  readonly principal: string;
  readonly entities: number;
  readonly storedBytes: number;
  readonly machineBytes: number;
  readonly keyBytes: number;
  readonly timers: number;
  readonly messages: number;
}

export interface UsageList {
  readonly users: readonly UsageRecord[];
  /** False if a machine has 10,000 users or more. The list has then compared only that many of them. */
  readonly isComplete: boolean;
}
