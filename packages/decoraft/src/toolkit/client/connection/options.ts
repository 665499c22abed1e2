import { DecoraftError, MAX_INT32, PRINCIPAL_METADATA } from '../../base/index.js';
import type { Consistency } from '../../protocol/index.js';

/**
 * Metadata of a call: strings by key. Keys are 1 to 64 characters of `a-z`, `0-9`, `-`, `_` and `.`, and
 * start with a letter or digit. As in HTTP/2, upper case is rejected rather than converted. At most 64
 * entries, whose total size must not exceed 8,192 bytes.
 */
export type Metadata = Readonly<Record<string, string>>;

const MAX_ENTRIES = 64;
const KEY = /^[a-z0-9][a-z0-9._-]{0,63}$/;

/** @throws DecoraftError `InvalidArgument` naming the invalid key. */
export function checkMetadata(metadata: unknown): asserts metadata is Metadata {
  if (typeof metadata !== 'object' || metadata === null || Array.isArray(metadata)) {
    throw invalid('must be an object with string values');
  }
  const entries = Object.entries(metadata);
  if (entries.length > MAX_ENTRIES)
    throw invalid(`has ${entries.length} entries; at most ${MAX_ENTRIES} are allowed`);
  for (const [key, value] of entries) {
    const quoted = JSON.stringify(key.slice(0, 80));
    if (!KEY.test(key)) {
      const message = KEY.test(key.toLowerCase())
        ? 'must be lower case'
        : 'must be 1 to 64 characters of a-z, 0-9, - _ . and start with a letter or digit';
      throw invalid(`key ${quoted} ${message}`);
    }
    if (typeof value !== 'string') throw invalid(`value of ${quoted} must be a string, got ${typeof value}`);
    if (!value.isWellFormed()) throw invalid(`value of ${quoted} contains an unpaired surrogate`);
  }
}

/** Whether two calls can share a request, which has one set of metadata. */
export function isSameMetadata(one: Metadata | undefined, other: Metadata | undefined): boolean {
  return one === other || JSON.stringify(one) === JSON.stringify(other);
}

function invalid(message: string): DecoraftError {
  return new DecoraftError('InvalidArgument', `metadata: ${message}`);
}

/** Options for calls, set with `client.with(options)`. */
export interface CallOptions {
  /**
   * The consistency of queries. Never weakens the level that a method declares with `@qry({ consistency })`.
   * Methods that declare none use this level, including `local`. The default is `linearizable`, and `session` for
   * live queries. Ignored by commands and subscriptions.
   */
  readonly consistency?: Consistency;
  /**
   * Lets queries start at once. By default, a query first waits for the commands that this connection has sent to
   * the same entity or single machine, as the same user. Set it if those commands come from unrelated callers.
   */
  readonly overtakeCommands?: boolean;
  /**
   * A read token from another client's `cluster.readToken()`: live queries and `session` queries see at least what
   * that client has seen. Commands and `linearizable` queries do so without a token.
   * `Cluster.observeToken` does the same for all later calls.
   */
  readonly readToken?: string;
  /**
   * Time limit for the whole call including retries, in milliseconds: above 0, at most 2,147,483,647; 10,000
   * by default. Nodes receive the remaining time with each attempt and stop working on expired calls. A
   * command that times out rejects with `Indeterminate` if it may have been applied, and with `Unavailable`
   * if not.
   */
  readonly timeoutMs?: number;
  /**
   * Cancels the call, which rejects with the signal's reason at once. A command may still be applied. A
   * subscription ends whenever the signal aborts, and a loop over its events throws the reason. `with` adds a
   * signal to that of its client: the first one that aborts cancels the call.
   */
  readonly signal?: AbortSignal;
  /**
   * Sent with every attempt, to interceptors and to handlers on the nodes. Overrides the metadata of
   * `connect` key by key.
   */
  readonly metadata?: Metadata;
  /**
   * For backends: makes the call as this user, with the user's access rules, quotas and ownership. The user has only
   * the given roles, by default none. With the role `decoraft:backend`, the call keeps the rights of a backend, and
   * the user only pays for it, from the shared account `decoraft:shared:ID`.
   *
   * The call rejects with `PermissionDenied` unless the connection has the secret, the role `decoraft:admin`, or
   * `decoraft:backend` and all of these roles. It rejects with `Unauthenticated` for a revoked user, and with
   * `InvalidArgument` if this option is present but `undefined`, or if it takes the rights of a user on nodes
   * without authentication.
   */
  readonly actAs?: { readonly id: string; readonly roles?: readonly string[] };
}

/** Live queries are only shared by calls with the same signal, so each pair must always give the same one. */
const combinedSignals = new WeakMap<AbortSignal, WeakMap<AbortSignal, AbortSignal>>();

/** Implements `with`. A later option replaces an earlier one, except for the signal, which may be a fence. */
export function mergeCallOptions(earlier: CallOptions | undefined, later: CallOptions): CallOptions {
  const merged = { ...earlier, ...later };
  const first = earlier?.signal;
  if (first === undefined) return merged;
  const second = merged.signal ?? first;
  return { ...merged, signal: second === first ? first : combineSignals(first, second) };
}

function combineSignals(first: AbortSignal, second: AbortSignal): AbortSignal {
  // The call reports a value that is not a signal.
  if (!isSignal(first)) return first;
  if (!isSignal(second)) return second;
  const bySecond = combinedSignals.get(first) ?? new WeakMap<AbortSignal, AbortSignal>();
  const combined = bySecond.get(second) ?? AbortSignal.any([first, second]);
  combinedSignals.set(first, bySecond.set(second, combined));
  return combined;
}

/** Returns the user of `actAs` as the nodes receive it; `undefined` without that option. */
export function encodeUser({ actAs }: CallOptions): string | undefined {
  return actAs && JSON.stringify({ id: actAs.id, roles: actAs.roles ?? [] });
}

/** Adds the result of {@link encodeUser} to the metadata of a request. */
export function addUser(user: string | undefined, metadata?: Metadata): Metadata | undefined {
  return user === undefined ? metadata : { ...metadata, [PRINCIPAL_METADATA]: user };
}

export const DEFAULT_TIMEOUT_MS = 10_000;

const OPTION_NAMES: ReadonlySet<string> = new Set<keyof CallOptions>([
  'consistency',
  'readToken',
  'timeoutMs',
  'signal',
  'metadata',
  'actAs',
  'overtakeCommands',
]);

/**
 * Validates options for callers that bypass the types. Runs for every call, where `parseOptions` would be too
 * slow.
 *
 * @throws DecoraftError `InvalidArgument` naming the invalid option.
 */
export function checkCallOptions(options: CallOptions): void {
  const problem = findProblem(options);
  if (problem !== undefined) throw new DecoraftError('InvalidArgument', `call: ${problem}`);
  if (options.metadata !== undefined) checkMetadata(options.metadata);
}

function findProblem(options: CallOptions): string | undefined {
  if (typeof options !== 'object' || options === null)
    return `the options must be an object, got ${String(options)}`;
  for (const name in options) {
    if (!OPTION_NAMES.has(name)) return `unknown option ${name}; use ${[...OPTION_NAMES].join(', ')}`;
  }
  // A missing login must not get the rights of the backend.
  if ('actAs' in options && typeof options.actAs?.id !== 'string')
    return `actAs must be a user such as { id: 'ada' }, but its id is ${typeof options.actAs?.id}`;
  const { signal, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  if (signal !== undefined && !isSignal(signal)) return `signal must be an AbortSignal, got ${typeof signal}`;
  if (typeof timeoutMs === 'number' && timeoutMs > 0 && timeoutMs <= MAX_INT32) return undefined;
  return `timeoutMs must be a number of milliseconds above 0 and at most ${MAX_INT32}, got ${String(timeoutMs)}`;
}

/** Checks the shape, not the class: each frame of a web page has its own `AbortSignal`. */
export function isSignal(value: unknown): value is AbortSignal {
  return typeof value === 'object' && value !== null && 'aborted' in value && 'addEventListener' in value;
}
