/**
 * # State machine
 *
 * The classes that users extend, and the replica that applies log entries to them. Pure and deterministic: no
 * clock, no network. The same log gives the same state, replies, events and effects on every replica.
 *
 * Each folder imports only those before it:
 *
 * - `realm/`: the context of a call, with its clock and its random numbers. Start with `context.ts`.
 * - `api/`: the base class, the decorators, `event`, `table`, `entities` and `ref`.
 * - `fields/`: checks, encodes and rolls back the fields of one machine. Start with `machine-state.ts`.
 *   `proxies/` shows them to the user's code, and `read-only/` keeps queries, rules and indexes from writing.
 * - `semantics/`: the rules and constants by which a log becomes a state, by version. Start with `versions.ts`.
 * - `modules/`: loads the modules of a release, and resets them after each call. Start with `program.ts`.
 * - `entry/`: the types that describe one log entry while it is applied: its result, its pauses, and its messages.
 * - `sections/`: the named piece of a snapshot in which a part saves its state.
 * - `supervision/`: runs the user's code within the limits of the node, from `user-calls.ts`.
 * - `quotas/`: decides whether a command fits into the quotas of its user, from `obstacles.ts`.
 * - `sessions/`: lets each command of a client run once.
 * - `timers/`: keeps timers until they are due, and decides in whose name they run.
 * - `machines/`: validates, loads and migrates the classes of one machine, from `versioned-machine.ts`.
 * - `events/`: keeps events for their subscribers, from `subscriptions.ts`.
 * - `live/`: remembers the results of live queries, and finds those that a command may have changed.
 * - `instances/`: the instances of one machine, and a method that is bound to them, from `instances.ts`.
 * - `seams/`: declares where features attach.
 * - `registry/`: finds the machines of a group by their IDs, from `machine-registry.ts`.
 * - `messages/`: keeps and runs messages and due timers, from `messages.ts`. `group-ledger.ts` paces each user.
 * - `snapshot/`: encodes and decodes the whole state, from `replica-view.ts`.
 * - `store/`: all that stays on disk: entities, tables and their indexes.
 * - `transaction/`: runs one `Command` with its nested calls, and stores its changes. Start with `pipeline.ts`.
 * - `replica/`: drives each entry through all of those. `replica-state.ts` assembles them, and `replica-core.ts`
 *   applies an entry, with `due-work.ts` and `proposals.ts`. `run-command.ts` and `run-query.ts` run one call.
 * - `features/`: the parts that every group has. Most attach to the same seams as the optional ones in `src/features/`.
 *   - `keys/`: idempotency keys.
 *   - `rollback/`: chooses the earlier releases to which an operator switches back.
 *   - `removal/`: deletes a machine with its data.
 *   - `access/`: decides which users may touch a key.
 *   - `checks/`: finds mistakes in machines, and replicas that differ.
 *   - `space/`: finds out whether a command adds data, for a full node. Start with `trial.ts`.
 *   - `operator/`: edits of single values, calls of internal commands, and imports.
 * - `replica.ts` attaches both kinds, and is the class that the host calls. `lease-checks.ts` checks sessions for it.
 */
export {
  cmd,
  type CommandOptions,
  field,
  type FieldTag,
  getInputSchemas,
  getMemberTags,
  getRoles,
  index,
  type IndexOptions,
  type InputOptions,
  memberDecorator,
  type MemberTag,
  type MethodTag,
  type OperationOptions,
  type OptionalCallDecorator,
  qry,
  type QueryOptions,
  type RoleOptions,
  sub,
  type SubscriptionOptions,
  type TagKind,
} from './api/decorators.js';
export {
  type Applied,
  type DeliveryFailed,
  type DeliveryNotice,
  type Effect,
  type EntityFailed,
  type ErrorWithheld,
  type LogEntry,
  type MachineUpgraded,
  type MigrationFailed,
  type RunPaused,
  type HookFailed,
  type StateCheckDue,
  toErrorOutcome,
} from './entry/entry-result.js';
export { type Entities, entities, isEntities, selectEntities } from './api/entities.js';
export { type EntityRef, type IndexRef, type Ref, ref } from './api/ref.js';
export { getStatedName, statesEntities } from './api/names.js';
export { getFormerNames, renamed } from './api/renamed.js';
export {
  bindEvent,
  event,
  type EventName,
  type EventOptions,
  type EventParameters,
  type EventSource,
  type EventValue,
  getEventOptions,
  isEvent,
  type Notifier,
} from './api/event.js';
export { areEqualOutcomes, type WatchedResult } from './live/live-results.js';
export { getSources } from './realm/context.js';
export { dependOnKey, invalidateKey } from './live/reads.js';
export { assertAccessDeclared } from './features/access/declaration.js';
export {
  type AccessRule,
  type CommandContext,
  getRunning,
  StateMachine,
  type ValueCodec,
} from './api/machine.js';
export type { InstanceChange } from './transaction/command.js';
export {
  type DeepReadonly,
  type ReadonlyElement,
  type RowMigrations,
  table,
  type Table,
  type TableIndex,
  type TableIndexOptions,
  type TableIndexRange,
  type TableOptions,
  type TablePage,
  type UndeclaredIndexes,
} from './api/table.js';
export { copyGraph } from './fields/object-graph.js';
export { findRealm, holdRealm, instantiate, runPure } from './realm/realm.js';
export { decodeCall } from './machines/decode-call.js';
export type { CommandObserver, RunKind } from './instances/command-method.js';
export {
  type CallTable,
  getHostedOperations,
  type RegisteredMachine,
  getOperationRoles,
} from './machines/registration.js';
export { Application } from './machines/application.js';
export {
  type BundledClass,
  type ClassDefinition,
  defineOperations,
  getDefinition,
  getOperations,
  needsSession,
  listGeneratedClasses,
  type MachineClass,
  type MachineFacts,
  type Release,
} from './machines/definition.js';
export {
  type ActivatedOperations,
  getApplication,
  groupByApplication,
  isWithdrawn,
  toActivatedOperations,
  toDefinition,
} from './machines/machine-versions.js';
export { type LocalSources, setLocalSources, toSourceStack } from './fields/source-lines.js';
export { checkProgram } from './modules/check.js';
export { loadProgram, type ReleasedProgram } from './modules/load.js';
export type { Project } from './machines/versioned-machine.js';
export { grantsBriefSession, mayHold, mustSeal } from './lease-checks.js';
export { type FeatureClass, Replica, type ReplicaOptions } from './replica.js';
export { getIndexJump, INDEX_EPOCH_MS, INDEXES_PER_MS } from './replica/index-offset.js';
export type { Section } from './sections/sections.js';
export type { CommandListener } from './replica/run-command.js';
export type { CommandPosition } from './entry/position.js';
export type { NamedTopics } from './seams/seams.js';
export { countReplyBytes, type Session, type Sessions } from './sessions/sessions.js';
export type { ReplicaSnapshotHeader } from './snapshot/replica-snapshot.js';
export { type ReplicaView, verifySnapshot } from './snapshot/replica-view.js';
export {
  decodeSnapshotHead,
  hashSnapshot,
  readSnapshotHead,
  removeSessions,
} from './snapshot/snapshot-stream.js';
export {
  checkSubscriptionBytes,
  eventPrefix,
  type EventSelection,
  getEventPrefix,
  selectEvent,
} from './events/event-keys.js';
export type { LocalEventListener, Subscriptions } from './events/subscriptions.js';
export type { PublishedEvent, Subscription, Topic } from './events/topic.js';
export { assertHasRollback, getOriginal } from './machines/released-instance.js';
export type { InspectedTable, StateInspector } from './instances/inspector.js';
export { describeUpgrade } from './machines/table-changes.js';
export {
  areEqualValues,
  checkImportedData,
  decodeImportedData,
  encodeImportedData,
  hashImportedPart,
  readImportedCall,
} from './features/operator/imported-data.js';
export { type InstanceData, readEntityData } from './store/entities/read-record.js';
export { migrateFields } from './machines/migration.js';
export { listConversions, type MigrationStep } from './machines/row-migration.js';
export { findUnfilled } from './registry/derived.js';
export { findImportObstacle } from './features/operator/intervention.js';
export { decodeState } from './fields/decoder.js';
export { encodeState } from './fields/encoder.js';
export { getFields } from './fields/machine-state.js';
export type { Message } from './entry/delivery.js';
export { findGrowth } from './features/space/trial.js';
export type { UserRuns } from './messages/group-ledger.js';
export type { QuotaWarning } from './quotas/quota-warnings.js';
export { CacheBudget } from '../rows/index.js';
export { getUser } from '../base/index.js';
// The declarations of a user's workflow name these types if a method has no return type.
export {
  CallFailed,
  type CallSupervisor,
  type Decision,
  type Failure,
  LocalSupervisor,
  type UserCall,
} from './supervision/user-calls.js';
export { type Bug, readStack, shareStack } from './fields/bugs.js';
export { planRollback } from './features/rollback/plan.js';
export { mayStrandCalls, searchStrandedCalls } from './features/rollback/stranded-calls.js';
export {
  getNewestSemantics,
  getSemantics,
  type Semantics,
  SEMANTICS_VERSIONS,
} from './semantics/versions.js';
export {
  Comparisons,
  type Difference,
  type DivergenceFound,
  type Finding,
  type NodeHash,
} from './features/checks/comparisons.js';
