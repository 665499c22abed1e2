/**
 * Next step for the caller of a failed call. Every code belongs to exactly one.
 *
 * - `fix the call`: the same call fails again.
 * - `ask another node`: the client does this by itself.
 * - `try later`: no command was applied, and no method of a service was called. The client has already retried a
 *   command or query until its deadline.
 * - `may have happened`: check the effect before you repeat the call.
 * - `sign in`: the credentials were refused, or lack a role.
 * - `start over`: check what has ended, and begin again.
 * - `call an operator`: see the log of the node.
 */
export type NextStep =
  | 'fix the call'
  | 'ask another node'
  | 'try later'
  | 'may have happened'
  | 'sign in'
  | 'start over'
  | 'call an operator';

/** The next step of each error code. Codes are never renamed. */
export const NEXT_STEP = {
  /** An argument or option is invalid or too large. For a type or schema, `issues` has the details. */
  InvalidArgument: 'fix the call',
  /** The call names an entity, queue, schedule or other thing that does not exist. */
  NotFound: 'fix the call',
  /** A key or ID is taken. For a unique index, `data.indexName` names the index. */
  AlreadyExists: 'fix the call',
  /**
   * The node has no such service, method or group. Or data has the format of another version of Decoraft, which the
   * message names: keep that data, and use that version.
   */
  Unimplemented: 'fix the call',
  /** The client and the node have incompatible types for a method, or a node lacks a feature that its group uses. */
  SchemaMismatch: 'fix the call',
  /** Your method has thrown an error, whose `message`, `code` and `data` are in `data`. A command is rolled back. */
  CommandRejected: 'fix the call',
  /** The result is larger than the client accepts. A command was applied. */
  ResultTooLarge: 'fix the call',
  /** Your method has run out of time, memory or stack, and has changed nothing. */
  ResourceExhausted: 'fix the call',
  /** The client or observer was closed, or has disconnected. */
  Cancelled: 'fix the call',
  /** Only the leader can serve the request. */
  NotLeader: 'ask another node',
  /** This node may lack log entries that the request needs. */
  Behind: 'ask another node',
  /** This node is not a member of the group, or was removed from it. */
  NotMember: 'ask another node',
  /** A split has moved the entity to another part (shard). */
  Moved: 'ask another node',
  /** A limit or quota is reached. */
  Overloaded: 'try later',
  /**
   * No node could serve the call in time. Decoraft's own services are safe to repeat, so they also report a lost
   * connection with this code.
   */
  Unavailable: 'try later',
  /** The group has no leader, as during an election. */
  NoLeader: 'try later',
  /** A time limit has passed, such as `waitMs` of a lock. If work had already started, `mayHaveHappened` is true. */
  DeadlineExceeded: 'try later',
  /**
   * The deadline passed after a command was sent, so it may or may not be applied. Or a part of a split group has
   * not confirmed its range of entities. Or the method of a service may have run.
   */
  Indeterminate: 'may have happened',
  /** The secret, token or certificate is missing, invalid, expired or revoked. */
  Unauthenticated: 'sign in',
  /** A role, an access rule or `authorize` has refused the caller. */
  PermissionDenied: 'sign in',
  /** The client's session has ended, with its locks and subscriptions. */
  SessionExpired: 'start over',
  /** A subscription has ended, because its unread events exceeded `pendingEvents` or `pendingEventBytes`. */
  SubscriptionOverflow: 'start over',
  /** A log, snapshot or backup is damaged. */
  Corrupted: 'call an operator',
  /** The disk of a node has failed. */
  DiskFailed: 'call an operator',
  /** A write has found no free space on the disk. */
  DiskFull: 'call an operator',
  /** A node is full, so its group refuses commands that add data. */
  NoSpace: 'call an operator',
  /** A request, read token or data directory belongs to another cluster or group. */
  ClusterMismatch: 'call an operator',
  /** An unexpected error, such as a bug. */
  Internal: 'call an operator',
} as const satisfies Record<string, NextStep>;

export type ErrorCode = keyof typeof NEXT_STEP;

export function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(NEXT_STEP, code);
}

const TRY_LATER = 'the service is unavailable; try again later';

/** The texts for end users, who can neither understand nor repair a problem of the cluster. */
const PLAIN_MESSAGES: Record<NextStep, string> = {
  'fix the call': 'the request could not be completed',
  'ask another node': TRY_LATER,
  'try later': TRY_LATER,
  'may have happened': 'the request was not confirmed; check its result before you repeat it',
  'sign in': 'you are not signed in',
  'start over': 'the connection was interrupted; start again',
  'call an operator': TRY_LATER,
};

const ENGINE_ERRORS: readonly unknown[] = [TypeError, RangeError, ReferenceError, SyntaxError, URIError];

/** Whether an error has one of the classes that JavaScript itself throws. */
export const isEngineError = (thrown: unknown): thrown is Error =>
  ENGINE_ERRORS.includes(Object(thrown).constructor);

/** Whether an error has a class or a code that JavaScript, Node.js or a browser uses. */
export function isPlatformError(thrown: unknown): boolean {
  const { code, constructor, syscall } = Object(thrown);
  const isFromNode = String(code).startsWith('ERR_') || syscall !== undefined;
  return isEngineError(thrown) || isFromNode || constructor?.name === 'DOMException';
}

/** Options of `new DecoraftError`. */
export interface DecoraftErrorOptions {
  /** The underlying error. Never sent over the network. */
  readonly cause?: unknown;
  /** See {@link DecoraftError.data}. */
  readonly data?: unknown;
  /** See {@link DecoraftError.mayHaveHappened}. By default true only for `Indeterminate`. */
  readonly mayHaveHappened?: boolean;
}

/** One reason why an argument is invalid. Plain JSON. */
export interface ArgumentIssue {
  /** The name of the parameter, then the properties and indexes within it: `['user', 'emails', 0]`. */
  readonly path: readonly (string | number)[];
  /** The message of the schema, or the expected type. */
  readonly message: string;
}

/** The error of every failed call, in all layers: compare `code`, follow `nextStep`, read `message`. */
export class DecoraftError extends Error {
  static {
    // Bundlers rename a class that refers to itself, and Node.js prints the name of an error's class.
    Object.defineProperty(this, 'name', { value: 'DecoraftError' });
  }

  override name = 'DecoraftError';
  /** Stable across releases. Programs should compare the code, never the message. */
  readonly code: ErrorCode;
  /** Details for programs, in a format that depends on the code. */
  readonly data: unknown;
  /**
   * Whether the outcome of the call is unknown. If true, check before you repeat a call that must not run
   * twice. False is certain: the method of the service was not called, or the command was not applied or has
   * thrown. A command that throws is rolled back. Queries have no effect, and can always be repeated.
   */
  readonly mayHaveHappened: boolean;

  /** @param message Says what happened, why, and what to do next. The code is prepended. */
  constructor(code: ErrorCode, message: string, options: DecoraftErrorOptions = {}) {
    super(`${code}: ${message}`, 'cause' in options ? { cause: options.cause } : {});
    this.code = code;
    this.data = options.data;
    this.mayHaveHappened = options.mayHaveHappened ?? code === 'Indeterminate';
  }

  /** The next step for the caller, which follows from the code. */
  get nextStep(): NextStep {
    return NEXT_STEP[this.code];
  }

  /**
   * A text to show to end users. If the application has thrown an error of its own on purpose, it is the whole message
   * of that error: `the title is empty`. If a schema has refused an argument, it is the message of the first issue. For
   * all other failures, such as a bug or a limit, it is a fixed sentence.
   */
  get plainMessage(): string {
    const { code } = this;
    const ownMessage = findApplicationMessage(this);
    if (ownMessage) return ownMessage;
    if (getDetail(this, 'quota')) {
      if (code === 'InvalidArgument') return 'the request is too large';
      return this.retryAfterMs ? 'too many requests; try again later' : 'your account has reached a limit';
    }
    if (getDetail(this, 'indexName')) return 'this value is already taken; choose another one';
    if (getDetail(this, 'missingEntity')) return 'this item does not exist';
    // A method that has failed with a bug may have had its effect, so its user must not simply try again.
    if (code === 'Internal' && this.mayHaveHappened) return PLAIN_MESSAGES['may have happened'];
    return code === 'PermissionDenied' ? 'you are not allowed to do this' : PLAIN_MESSAGES[this.nextStep];
  }

  /**
   * The delay before a retry that an overloaded node has requested, in milliseconds. The client waits by itself
   * before it retries a command or query. With `ResourceExhausted`, the time until the refusal ends.
   */
  get retryAfterMs(): number | undefined {
    const delayMs = getDetail(this, 'retryAfterMs');
    return typeof delayMs === 'number' && delayMs >= 0 && delayMs < Infinity ? delayMs : undefined;
  }

  /** The address of the leader, if the node that refused the call has named one. */
  get leaderAddress(): string | undefined {
    const address = getDetail(this, 'leaderAddress');
    return typeof address === 'string' && address !== '' ? address : undefined;
  }

  /**
   * For `InvalidArgument`: the issues that the `input` schemas of the method have found, or the first value
   * that does not have its declared type. At most 100, with 8,192 characters in all. Also in `data.issues`.
   * `undefined` for all other failures.
   */
  get issues(): readonly ArgumentIssue[] | undefined {
    const issues = getDetail(this, 'issues');
    return this.code === 'InvalidArgument' && Array.isArray(issues) ? issues : undefined;
  }

  /** Returns a DecoraftError unchanged, and converts any other thrown value to `Internal`. */
  static from(thrown: unknown): DecoraftError {
    if (thrown instanceof DecoraftError) return thrown;
    return new DecoraftError('Internal', getErrorMessage(thrown), { cause: thrown, mayHaveHappened: true });
  }
}

/** Whether `thrown` is a DecoraftError with one of the codes. */
export function hasCode(thrown: unknown, ...codes: readonly ErrorCode[]): boolean {
  return thrown instanceof DecoraftError && codes.includes(thrown.code);
}

/** Returns a property of an error's `data`, if there is any. The value may come from a peer. */
export function getDetail(thrown: unknown, name: string): unknown {
  return thrown instanceof DecoraftError ? Object(thrown.data)[name] : undefined;
}

/**
 * Returns the text that the application has written for an error, if there is one. Only the code that catches an error
 * of the application can tell where it comes from. That code sets `data.isFromApplication` next to `data.message`.
 */
function findApplicationMessage(error: DecoraftError): string | undefined {
  if (getDetail(error, 'isFromApplication') === true) return String(getDetail(error, 'message'));
  // A page may pass an error of its own to `DecoraftError.from`. The network drops every cause.
  const { cause, code } = error;
  const isConverted = code === 'Internal' && getErrorMessageWithoutCode(error) === getErrorMessage(cause);
  const isOwn = cause instanceof Error && !(cause instanceof DecoraftError) && !isPlatformError(cause);
  return isConverted && isOwn ? cause.message : undefined;
}

/** Copies an error, with `prefix` before its message or with another `mayHaveHappened`. */
export function amendError(
  error: DecoraftError,
  { mayHaveHappened = error.mayHaveHappened, prefix = '' }: { mayHaveHappened?: boolean; prefix?: string },
): DecoraftError {
  const { cause, code, data } = error;
  const message = prefix + getErrorMessageWithoutCode(error);
  return new DecoraftError(code, message, { ...(cause !== undefined && { cause }), data, mayHaveHappened });
}

/** Their next step or HTTP status also tells a caller to repeat a call. */
const OTHER_REPEATABLE_CODES: readonly ErrorCode[] = [
  'SchemaMismatch',
  'SessionExpired',
  'NoSpace',
  'DiskFull',
];

/**
 * Returns the error for a call that has run, or may have. An error that would tell the caller to repeat the call
 * becomes the cause of an `Indeterminate`. Others are returned unchanged.
 *
 * @param what Names the call.
 */
export function withoutRetryAdvice(error: DecoraftError, what: string): DecoraftError {
  const advisesRetry =
    error.nextStep === 'try later' ||
    error.nextStep === 'ask another node' ||
    error.retryAfterMs !== undefined ||
    hasCode(error, ...OTHER_REPEATABLE_CODES) ||
    // These two describe the login of a connection that the method has used, not that of its caller.
    getDetail(error, 'reset') !== undefined ||
    getDetail(error, 'isTokenRefused') !== undefined;
  if (!advisesRetry) return error;
  // A message has the form `problem; advice`.
  const [problem] = error.message.split('; ');
  const message = `${what} may have run, and ended with ${problem}; check its effect before you repeat it`;
  return new DecoraftError('Indeterminate', message, { cause: error });
}

/** Puts the frames of the user's code before an error's own, so that a test runner shows the line that has thrown. */
export function prependFrames(error: DecoraftError, stack: string | undefined): DecoraftError {
  if (stack === undefined) return error;
  const frames = `${stack}\n${error.stack}`.split('\n').filter((line) => line.startsWith('    at '));
  error.stack = [String(error), ...frames].join('\n');
  return error;
}

/**
 * Creates the error of a node for a request that is certainly in no log, so that any node may receive it
 * again. `data.appended` carries that fact over the network, where every error of a handler
 * `mayHaveHappened`.
 */
export function createRefusal(code: ErrorCode, message: string, details?: object): DecoraftError {
  return new DecoraftError(code, message, { data: { appended: false, ...details } });
}

/** Whether a failed request to a group may have been appended to a log. See {@link createRefusal}. */
export function mayBeInLog(error: DecoraftError): boolean {
  return error.mayHaveHappened && getDetail(error, 'appended') !== false;
}

/** Whether a node has been removed or has stopped, so that it serves no calls. Other nodes may serve them. */
export function isOutOfService(thrown: unknown): boolean {
  return hasCode(thrown, 'NotMember', 'Corrupted', 'DiskFailed');
}

/** A bug: an invariant of this program does not hold. Never catch it to continue; stop the component. */
export class InvariantViolation extends Error {
  override name = 'InvariantViolation';
}

/** Throws {@link InvariantViolation} with `fact` if `condition` is false. */
export function assertInvariant(condition: boolean, fact: string): asserts condition {
  if (!condition) throw new InvariantViolation(fact);
}

/** Closes a `switch` over a discriminated union: the compiler proves that every case is handled. */
export function unreachable(value: never): never {
  throw new InvariantViolation(`unreachable: ${String(value)}`);
}

/** The message of any thrown value. */
export function getErrorMessage(thrown: unknown): string {
  try {
    return String(thrown instanceof Error ? thrown.message : thrown);
  } catch {
    return 'a value without a text';
  }
}

/** The message of any thrown value, without the code that {@link DecoraftError} prepends. */
export function getErrorMessageWithoutCode(thrown: unknown): string {
  const message = getErrorMessage(thrown);
  const prefix = thrown instanceof DecoraftError ? `${thrown.code}: ` : '';
  return message.startsWith(prefix) ? message.slice(prefix.length) : message;
}
