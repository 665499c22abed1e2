/**
 * # Base
 *
 * Building blocks without I/O and without dependencies on other layers. They run in browsers as well as in
 * Node. Time and randomness are ports, so that everything above can run under a virtual clock and a seed.
 *
 * - `errors.ts`: `DecoraftError` and invariants. `ports.ts`: `Clock`, `Random` and `Logger`.
 * - `bug-texts.ts`: the errors whose texts only trusted callers receive.
 * - `formats.ts`: the error for data that another version of Decoraft has stored.
 * - `async.ts`, `retry.ts`: promises, timeouts, backoff and the retry loop.
 * - `events.ts`, `async-queue.ts`: listeners, abort signals, and the buffer of a `for await` loop.
 * - `parse-options.ts`, `option-types.ts`: checks options, with valibot.
 * - `values.ts`: constants and predicates that every layer needs.
 * - `data.ts`: the values that machines take, store and return, and their limits. `copy-data.ts`: copies them.
 * - `flat.ts`: recognises the plain objects of primitives, which take a short way.
 * - `secret.ts`, `revealed-secrets.ts`: texts that operators do not see, even if an error quotes them.
 * - `bytes.ts`, `hash.ts`, `ordering.ts`: binary encoding, stable hashes, heap, queue and text order.
 * - `context.ts`: values that follow the flow of control, such as the metadata of the current call.
 * - `stream-scope.ts`: ends the subscriptions of a service's stream with that stream.
 * - `sandbox.ts`, `call-guard.ts`: detect that a user's code has run out of time, memory or stack.
 * - `realm-exit.ts`: the seam through which callbacks leave the realm of a release.
 * - `fair-limiter.ts`: shares limited memory among clients. `pending-waits.ts`: lists and logs long waits.
 * - `input-limits.ts`: limits the bytes, values and hash collisions in a user's arguments.
 * - `principal.ts`: the identity of a caller, and the access that a method requires.
 * - `copies.ts`: detects objects from a second copy of this package.
 * - `caller-file.ts`: finds the file of a module without `import.meta`.
 * - `vector-clock.ts`: tells which of two histories came first. `histogram.ts`: counts durations for metrics.
 */
export { AsyncQueue } from './async-queue.js';
export {
  afterEventLoopTurn,
  afterMicrotasks,
  assertSynchronous,
  backoff,
  type BackoffOptions,
  rejectOnAbort,
  type Resolvers,
  scheduleWrite,
  Semaphore,
  withTimeout,
} from './async.js';
export { FIRST_KEYED_COMMAND, isFromApplication, withholdBugText } from './bug-texts.js';
export { areEqualBytes, ByteReader, ByteWriter, concatBytes, MalformedBytes } from './bytes.js';
export { assertSameCopy, markCopy } from './copies.js';
export { type Copies, copyData } from './copy-data.js';
export { findCallerFile } from './caller-file.js';
export {
  bindToAsyncContext,
  CALL_METADATA,
  captureContext,
  type ContextVariable,
  contextVariable,
  CURRENT_MEMBER,
  exchangeForbiddenScope,
  type ForbiddenScope,
  IS_LEADER,
  isContextAsync,
  NO_METADATA,
  runWithoutContext,
} from './context.js';
export {
  bindToHolders,
  enterHolders,
  getHolders,
  type Holder,
  leaveBlock,
  runAsHolders,
  runDisposer,
  runOutsideHolders,
} from './holder-scope.js';
export {
  failRunningStream,
  findStreamScope,
  runInStreamScope,
  runOutsideStream,
  StreamScope,
  waitForItem,
} from './stream-scope.js';
export {
  FairLimiter,
  type FairLimiterLimits,
  type LimiterClientId,
  type TryAcquireOptions,
} from './fair-limiter.js';
export { isCausedByClosing, OwnedStreams, ownUntilLoop, wasReleased } from './owned-streams.js';
export { unknownFormat } from './formats.js';
export { type Brand, hash128, hash32, Hasher128, stableHash } from './hash.js';
export { DurationHistogram } from './histogram.js';
export { countInput, countKey, InputLimit, limitInput, VALUE_HEAP_BYTES } from './input-limits.js';
export { compareText, Heap, SequenceMap, WaitQueue, type WaitQueueEntry } from './ordering.js';
export { isFlat, isSimple, type Simple, isProxy } from './flat.js';
export { leaveRealm, setRealmExit } from './realm-exit.js';
export { PairMap } from './pair-map.js';
export { parseOptions } from './parse-options.js';
export {
  describeWait,
  formatSeconds,
  type PendingWait,
  PendingWaits,
  type Wait,
  type WaitSource,
} from './pending-waits.js';
export {
  type Clock,
  createChildLogger,
  DeadlineTimer,
  type Logger,
  type LogLevel,
  noopLogger,
  type Random,
  seededRandom,
  sleep,
  systemClock,
  systemRandom,
  secureRandom,
  ThrottledLogger,
  type Timer,
  VirtualClock,
} from './ports.js';
export { createSafeLogger, escapeControls, toLogText, toLogValue } from './safe-text.js';
export {
  type Access,
  ADMIN_ROLE,
  ANONYMOUS,
  BACKEND_ROLE,
  type CallName,
  type CheckAccess,
  areEqualPrincipals,
  CONFIGURED_ROLES,
  copyPrincipal,
  EVERY_USER,
  findMissingRole,
  type LoggedPrincipal,
  isReserved,
  isPublic,
  isTrusted,
  isUntrusted,
  isVisitor,
  getVisitorId,
  MEMBER_ROLE,
  PUBLIC_ROLES,
  toVisitor,
  type Principal,
  getMachineQuota,
  getUser,
  type LoggedQuotas,
  type StoredQuotas,
  type UserRoom,
  type RequestedCall,
  PRINCIPAL_METADATA,
  toPrincipal,
  toRoles,
  type Attribution,
  getAccountHolder,
  getActor,
  hasAttribution,
  toHolder,
  toSharedAccount,
  withAttribution,
  withoutQuotas,
} from './principal.js';
export { retry } from './retry.js';
export { hasEncodedSecret, maskEncodedSecrets } from './encoded-secrets.js';
export { collectRevealedWith, RevealedSecrets } from './revealed-secrets.js';
export { isSecret, readSecret, Secret, SECRET_MASK } from './secret.js';
export { type ClockRelation, type EncodedClock, type VectorClock, vectorClock } from './vector-clock.js';
export * from './errors.js';
export { getHttpStatus } from './http-status.js';
export * from './events.js';
export * from './data.js';
export * from './values.js';
export * as is from './option-types.js';
export type * from './row-database.js';
export { bytesToKey, getCharCode, keyToBytes } from './latin1.js';
export {
  createWorkers,
  describeUnfinished,
  processWorkers,
  SHUTDOWN_TIMEOUT_MS,
  type Workers,
} from './workers.js';
export {
  copyKey,
  KEY_FILTERS,
  type KeyPart,
  type KeyPrefix,
  type KeyRange,
  listKeyParts,
  type OrderedKey,
  type PagePredicate,
  type PageRequest,
  type PageSearch,
} from './key-range.js';
export { checkFilters, checkSelection, type SelectionOptions } from './selection.js';
export {
  callGuard,
  findLackingResource,
  isMarkedDeliberate,
  isMarkedForeign,
  MAX_CALL_DEPTH,
  UNLIMITED_DEPTH,
} from './call-guard.js';
export {
  beginRun,
  type CallIdentity,
  type CallPosition,
  type CallRecord,
  compareCallPositions,
  DONE,
  endRun,
  type EntryRange,
  type Fault,
  type Interrupter,
  type LimitedRun,
  NEVER_INTERRUPTS,
  type OpenSandbox,
  readUserValue,
  rethrowFault,
  RUN,
  type RunState,
  runUserCode,
  type Sandbox,
  UNTIMED_SANDBOX,
  withoutTimeLimit,
} from './sandbox.js';
export {
  type Claim,
  type Excess,
  findExcess,
  getCeiling,
  Ledger,
  type LimitName,
  LIMITS,
  type SharedRoom,
} from './ledger.js';
export { createInstances, type InstancesOrFactories } from './factories.js';
export {
  assertSpelling,
  OWN_VARIABLES,
  readVariable,
  type VariableName,
  type Variables,
} from './variables.js';
