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
 * - `replica/`: the parts of the replicated state:
 *   - `common/` has the terms of all parts: the result of an entry, the position of a command, a message, a shortage.
 *   - `sessions/` lets each command of a client run once.
 *   - `timers/` keeps timers until they are due, and decides in whose name they run.
 *   - `machines/` validates, loads and migrates the classes of one machine, from `versioned-machine.ts`.
 *   - `events/` keeps events for their subscribers, from `subscriptions.ts`.
 *   - `live/` remembers the results of live queries, and finds those that a command may have changed.
 *   - `execution/` surrounds a method while it runs. `requests.ts` collects its timers and messages, `user-calls.ts`
 *     applies the limits of the node, and open snapshots observe its fields.
 *   - `registry/` holds the machines of a group with their instances, from `machine-registry.ts`. `seams.ts`
 *     declares where features attach.
 *   - `messages/` keeps messages and due timers until they have run, from `messages.ts`. `group-ledger.ts` paces
 *     them for each user, and limits what the user keeps.
 * - `store/`: all that stays on disk: entities, tables and their indexes.
 * - `transaction/`: runs one `Command`, and stores its changes. Start with `pipeline.ts`. `nested-calls.ts` lets a
 *   call reach other entities.
 * - The rest of `replica/` joins all of those. Start with `replica-core.ts`, which applies entries.
 *   - `calls/` checks calls, and runs commands and queries, from `run-command.ts`.
 *   - `snapshot/` saves and restores the state, from `replica-view.ts`.
 * - `features/`: the parts that every group has. They attach to the same seams as the optional ones in `src/features/`.
 *   - `keys/`: idempotency keys.
 *   - `rollback/`: chooses the earlier releases to which an operator switches back.
 *   - `removal/`: deletes a machine with its data.
 *   - `access/`: decides which users may touch a key.
 *   - `checks/`: finds mistakes in machines, and replicas that differ.
 *   - `space/`: finds out whether a command adds data, for a full node. Start with `trial.ts`.
 *   - `operator/`: edits of single values, calls of internal commands, and imports.
 * - `replica.ts` attaches both kinds.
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
} from './replica/common/entry-result.js';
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
export { areEqualOutcomes, type WatchedResult } from './replica/live/live-results.js';
export { getSources } from './realm/context.js';
export { dependOnKey, invalidateKey } from './replica/live/reads.js';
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
export { findRealm, instantiate, runPure } from './realm/realm.js';
export { decodeCall } from './replica/machines/decode-call.js';
export type { CommandObserver, RunKind } from './replica/execution/command-method.js';
export {
  type CallTable,
  getHostedOperations,
  type RegisteredMachine,
  getOperationRoles,
} from './replica/machines/registration.js';
export { Application } from './replica/machines/application.js';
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
} from './replica/machines/definition.js';
export {
  type ActivatedOperations,
  getApplication,
  groupByApplication,
  isWithdrawn,
  toActivatedOperations,
  toDefinition,
} from './replica/machines/machine-versions.js';
export {
  type LineMap,
  type LocalSources,
  type ModuleCode,
  setLocalSources,
  toSourceStack,
} from './fields/source-lines.js';
export { checkProgram } from './modules/check.js';
export { loadProgram, type ReleasedProgram } from './modules/load.js';
export type { Project } from './replica/machines/versioned-machine.js';
export { type FeatureClass, Replica, type ReplicaOptions } from './replica.js';
export { getIndexJump, INDEX_EPOCH_MS, INDEXES_PER_MS } from './replica/common/index-offset.js';
export type { Section } from './replica/common/sections.js';
export type { CommandListener } from './replica/calls/run-command.js';
export type { CommandPosition } from './replica/common/position.js';
export type { NamedTopics } from './replica/registry/seams.js';
export { countReplyBytes, type Session, type Sessions } from './replica/sessions/sessions.js';
export type { ReplicaSnapshotHeader } from './replica/snapshot/replica-snapshot.js';
export { type ReplicaView, verifySnapshot } from './replica/snapshot/replica-view.js';
export {
  decodeSnapshotHead,
  hashSnapshot,
  readSnapshotHead,
  removeSessions,
} from './replica/snapshot/snapshot-stream.js';
export {
  checkSubscriptionBytes,
  eventPrefix,
  type EventSelection,
  getEventPrefix,
  selectEvent,
} from './replica/events/event-keys.js';
export type { LocalEventListener, Subscriptions } from './replica/events/subscriptions.js';
export type { PublishedEvent, Subscription, Topic } from './replica/events/topic.js';
export { assertHasRollback, getOriginal } from './replica/machines/released-instance.js';
export type { InspectedTable, StateInspector } from './replica/registry/inspector.js';
export { describeUpgrade } from './replica/machines/table-changes.js';
export {
  areEqualValues,
  checkImportedData,
  decodeImportedData,
  encodeImportedData,
  hashImportedPart,
  readImportedCall,
} from './features/operator/imported-data.js';
export { type InstanceData, readEntityData } from './store/entities/read-record.js';
export { migrateFields } from './replica/machines/migration.js';
export { listConversions, type MigrationStep } from './replica/machines/row-migration.js';
export { findUnfilled } from './replica/registry/derived.js';
export { findImportObstacle } from './features/operator/intervention.js';
export { decodeState } from './fields/decoder.js';
export { encodeState } from './fields/encoder.js';
export { getFields } from './fields/machine-state.js';
export type { Message } from './replica/common/delivery.js';
export { findGrowth } from './features/space/trial.js';
export type { UserRuns } from './replica/messages/group-ledger.js';
export type { QuotaWarning } from './replica/common/quota-warnings.js';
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
} from './replica/execution/user-calls.js';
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
