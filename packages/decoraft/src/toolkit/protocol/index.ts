/**
 * # Protocol
 *
 * Data formats that clients, nodes and logs share: error codes, IDs, schemas, log entries and messages.
 * Everything here is stored or sent somewhere, so names and numbers never change their meaning; new ones are
 * added.
 *
 * 1. `ids.ts`: the IDs of machines, operations, sessions and timers. `brief-sessions.ts`: the two kinds of session.
 * 2. `schema.ts`, `check-arguments.ts`: types as data, and checks of arguments against them.
 *    `match-schema.ts` compares, and `drop-undeclared.ts` removes excess properties, also from results, with the
 *    help of `shapes.ts`. `usual-value.ts` proves that a result needs none of that.
 * 3. `table-text.ts`: the tables in generated files. `schema-text.ts`, `compatibility.ts`, `contract.ts`:
 *    whether a client and a node of different versions fit.
 * 4. `log-entries.ts`, `members.ts`, `group-settings.ts`: the contents of the log.
 * 5. `group-api.ts`: the methods of a group. `queries.ts`, `responses.ts`, `event-stream.ts` and `group-info.ts` have
 *    their messages, and `message-limits.ts` their sizes. `service-events.ts`: the events of a service.
 * 6. `canonical-encoding.ts`, `positional/`, `json-values.ts`: encodings of values and arguments.
 */
export * from './ids.js';
export {
  BRIEF_TIMEOUT_FACTOR,
  type CommandName,
  createLeaseError,
  decodeCommandNames,
  encodeCommandNames,
  isBriefSession,
  MAX_COMMAND_NAMES,
  toSessionId,
} from './brief-sessions.js';
export type { GroupRoutes } from './routes.js';
export type * from './schema.js';
export {
  type ConcreteSchema,
  getBaseKind,
  type NamedTypes,
  type ObjectSchema,
  type PropertySchema,
  getUnionOptions,
  isPlainObject,
  type Code,
  type Declarations,
  type Fingerprint,
  type IndexDeclaration,
  type Link,
  type Migration,
} from './schema.js';
export {
  BUNDLE_PART,
  carryFields,
  findChangedParts,
  hashBehaviour,
  isTableIndexPart,
  toTableIndexPart,
} from './fingerprint.js';
export {
  DRAFTS_DIRECTORY,
  getLinesPath,
  hashSource,
  LOCK_FILE_NAME,
  type Sources,
  stripTrivia,
} from './project-files.js';
export { findSourceLine, type LineMap, type LinePart, type ModuleCode, parseLines } from './module-lines.js';
export {
  type ClassCode,
  type ClassDescription,
  formatStored,
  type MethodProof,
  parseStored,
  type ReleaseManifest,
  RULES_VERSION,
  STORED_MARK,
} from './release-format.js';
export {
  CALL_INTERNAL,
  EDIT_VALUE,
  type EditableValue,
  formatRowKey,
  isOperatorCommand,
  MASK_SECRETS,
  OPERATOR_MACHINE,
  OPERATOR_METADATA,
  OPERATOR_NAME,
  parseRowKey,
  toEditCall,
  SEND_EACH,
  toEachCall,
  toInternalCall,
} from './operator-calls.js';
export {
  findReferencedNames,
  declaresSecret,
  getElementSchema,
  getPropertySchemas,
  getSchemaParts,
  toObjectSchema,
} from './schema-parts.js';
export { type DeclaredErrors, type ErrorTypes, findDeclaredErrors } from './declared-errors.js';
export { dropUndeclared, type DropOptions } from './drop-undeclared.js';
export { checkArguments, checkStoredValue, checkValue, matchesSchema } from './check-arguments.js';
export {
  argumentsHash,
  argumentsSchema,
  argumentsText,
  canonicalOptions,
  describeOperation,
  type Notation,
  describeSchema,
  operationText,
  resultHash,
  resultText,
  schemaText,
} from './schema-text.js';
export {
  type CallSignature,
  type ComparisonLabels,
  describeDifference,
  findArgumentDifferences,
  findCallDifferences,
  findResultDifferences,
  findSchemaDifferences,
  type SchemaDifference,
  type TypedOperation,
  type TypedSchema,
} from './compatibility.js';
export {
  adaptItem,
  type CallAdapter,
  checkEnteredArguments,
  createArgumentsContract,
  createCallAdapter,
  type Contract,
  contractHash,
  createContract,
  getContractHash,
  hasPositionalArguments,
  prependContractHash,
  readCall,
  readContractHash,
} from './contract.js';
export {
  type AcknowledgedPosition,
  type AcknowledgeEventsProposal,
  BEFORE_ALL_EVENTS,
  type Call,
  type ClientProposal,
  type CommandProposal,
  compareEventPositions,
  type ComparisonProposal,
  countCallBytes,
  countCommands,
  decodeClientProposal,
  decodeProposal,
  decodeTimestampedProposal,
  encodeClientProposal,
  encodeProposal,
  encodeTimestampedProposal,
  type EventPosition,
  getCalls,
  getSession,
  LEADER_ENTRY_BYTES,
  type MachineHash,
  MAX_FIRST_CALLS,
  type OpenSessionProposal,
  type Proposal,
  readComparison,
  readEntryApplied,
  readEntryFirstRun,
  readEntryTime,
  readLeaderKind,
  readPrincipal,
  readVerdict,
  type RejectStatesProposal,
  type RequestId,
  type SessionTicket,
  type SetGroupLimitsProposal,
  type StateCheckProposal,
  type StateHashesProposal,
  type SubscribeProposal,
  type SubscriptionPosition,
  type TimestampedProposal,
  type UnsubscribeProposal,
  type UpgradeMachinesProposal,
  writePrincipal,
} from './log-entries.js';
export type { MachineContents, MachineRemovalProposal } from './machine-removal.js';
export * from './members.js';
export {
  checkGroupLimitOptions,
  checkGroupLimits,
  decodeOperationTable,
  DEFAULT_GROUP_LIMITS,
  encodeOperationTable,
  type GroupLimitOptions,
  type GroupLimits,
  type MachineDefinition,
  readGroupLimits,
  readMachineDefinition,
  writeGroupLimits,
  writeMachineDefinition,
} from './group-settings.js';
export * from './event-stream.js';
export * from './group-api.js';
export * from './group-info.js';
export * from './queries.js';
export * from './read-token.js';
export * from './responses.js';
export {
  checkMaxMessageBytes,
  checkRequestBytes,
  getWeight,
  MAX_BATCH_ARGUMENT_BYTES,
  MAX_BATCH_CALLS,
  MAX_PART_BYTES,
  MAX_SUBSCRIPTION_ARGUMENT_BYTES,
  MIN_MESSAGE_BYTES,
  REQUEST_HEADROOM_BYTES,
} from './message-limits.js';
export {
  createSlowSubscriberError,
  decodeEventBatch,
  encodeEventBatch,
  type EventBatch,
  MAX_EVENT_DELAY_MS,
} from './service-events.js';
export { canonicalDecode, canonicalEncode, canonicalKey, parseCanonicalKey } from './canonical-encoding.js';
export {
  type ArgumentsEncoder,
  type CallTarget,
  createArgumentsEncoder,
  readArguments,
  usesPositionalEncoding,
} from './positional/arguments.js';
export {
  formatTable,
  isTypeKeyword,
  parseSchema,
  parseSignature,
  parseTable,
  type Signature,
} from './table-text.js';
export * from './live-queries.js';
export {
  fromJson,
  fromText,
  parseEnteredValue,
  parseValue,
  toApiJson,
  toJson,
  toRevealedJson,
} from './json-values.js';
export {
  checkEntityKey,
  compareKeys,
  EntityMissing,
  isEntityMissing,
  LIST_KEYS,
  MAX_LISTED_KEYS,
  takesEntityKey,
  toEntityOperation,
  toEntityTable,
} from './entities.js';
export {
  getInputParameters,
  type InputParameter,
  type InputSchema,
  type InputSchemas,
  parseInput,
  toInputSchemas,
} from './input-schemas.js';
export {
  checkFields,
  type FieldChange,
  findFieldChanges,
  findFieldType,
  findStaleField,
  findTableSchema,
  hasTables,
  findRowsSchema,
  parseStateTypes,
  type StateSchemas,
  TABLE_ROWS,
} from './state-types.js';
export { applyDelta, DELTA_COPY, DELTA_INSERT } from './delta.js';
export {
  type KeyedCall,
  KEYS_MACHINE,
  KEYS_NAME,
  mapKeyedCall,
  MAX_IDEMPOTENCY_KEY_LENGTH,
  ONCE,
  readKeyedCall,
  toKeyedArguments,
} from './keyed-calls.js';
export {
  API_PATH,
  type ApiOperation,
  type ApiTarget,
  createOpenApi,
  getHttpMethods,
  getScalarKind,
  IDEMPOTENCY_KEY,
  listApiOperations,
  LIST_ENTITIES,
  spreadRange,
} from './openapi.js';
export {
  checkNamedSelection,
  CONSUME_NAMED,
  CREATE_NAMED,
  DELETE_NAMED,
  type EventContracts,
  formatPosition,
  getShownPosition,
  parsePosition,
  MAX_NAMED_SUBSCRIPTIONS,
  type NamedSelection,
  type NamedSubscriptionRecord,
  type OldestEventRecord,
  SKIP_NAMED,
  splitNamedArguments,
  type StoredEvent,
  SUBSCRIPTIONS_MACHINE,
  SUBSCRIPTIONS_NAME,
  type WhenFull,
} from './named-subscriptions.js';
export { isSystemMachine, SEMANTICS_MACHINE, SEMANTICS_NAME } from './system-machines.js';
export {
  ALL_SLOTS,
  assertNotChildGroup,
  type ChildGroup,
  createMovedError,
  type DeliveredProposal,
  type DeliverProposal,
  findMovedTo,
  getPartNumber,
  getRootGroup,
  getSlot,
  hasSlot,
  isChildGroup,
  isSplitProposal,
  type ItemPart,
  type Lane,
  MAX_SPLIT_PARTS,
  MAY_HAVE_MOVED,
  type QueueProgress,
  readSlots,
  type Receipt,
  SLOT_COUNT,
  type SlotRange,
  type SplitInfo,
  type SplitProposal,
  writeSlots,
} from './splits.js';
export {
  checkMessageSelection,
  type DroppedMessages,
  MAX_LISTED_MESSAGES,
  type MessageError,
  type MessageList,
  type MessageRecord,
  type MessageSelection,
  type RangeProgress,
  type RangeSelection,
  type ResolveMessagesProposal,
  type StableError,
} from './messages.js';
export {
  type EntityAddress,
  type ErasureRecord,
  type ErasureTargets,
  type FailedCleanup,
  MAX_ERASED_ENTITIES,
} from './erasures.js';
export * from './indexes.js';
export * from './imports.js';
export * from './links.js';
export * from './partitions.js';
export * from './pages.js';
export {
  ADVANCE,
  type EndStatus,
  fromRunError,
  hasEnded,
  isEngineIndex,
  isRejected,
  isWorkflow,
  type Rejection,
  RESUME,
  type RunAction,
  type RunActionOptions,
  type RunError,
  type RunState,
  type RunStatus,
  STOP,
} from './workflows.js';
export {
  type CallDecision,
  describeFault,
  describeUndecided,
  type FailedCall,
  type FaultList,
  type FaultReport,
  formatSkipCommand,
  getCulprit,
  type GroupFaults,
  type ReportedCall,
  type UndecidedCall,
  type VerdictProposal,
} from './faults.js';
export {
  type CallsDiffered,
  describeDifferingCalls,
  type AcceptRequest,
  type Dispute,
  type StateRead,
  type Divergence,
  encodeEngine,
  type FirstRun,
  formatAcceptCommand,
  formatEngine,
  readFirstRun,
  writeFirstRun,
} from './digests.js';
export type { Rollback } from './group-settings.js';
export {
  addStrandedCalls,
  type RollbackRequest,
  type RollbackStep,
  type StrandedCalls,
  type StrandedReport,
  type StrandedRequest,
} from './rollbacks.js';
export { describeStaged, isBlocked } from './staged-text.js';
export {
  describePlace,
  describeProblem,
  type Finding,
  isOfGroup,
  isUnready,
  isUrgent,
  listProblemCodes,
  mergeProblems,
  omitEffects,
  type Problem,
  type ProblemCode,
  type ProblemLevel,
  toProblem,
} from './problems.js';
export { readMany } from './read-many.js';
export { getShape, type Shape } from './shapes.js';
export { isUsualValue } from './usual-value.js';
