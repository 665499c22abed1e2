/** Tracks whether the running code is the work of a holder of a lock, a permit or a leadership. */
import { contextVariable, enterContext, peekContext } from './context.js';

/** One grant of something exclusive. */
export interface Holder {
  /** Names the resource in errors: `lock printer`. */
  readonly what: string;
  /** Equal for all grants of one resource. */
  readonly resource: string;
  /** Sets {@link loss} if the time of the session has run out. After a freeze, code may run before that timer. */
  readonly checkSession: () => void;
  loss: { readonly cause: unknown } | undefined;
  isReleased: boolean;
}

/** The holders of a piece of code, and of all that it starts. Only {@link runDisposer} changes them. */
interface HolderScope {
  holders: readonly Holder[];
}

const NO_HOLDERS: readonly Holder[] = [];
const SCOPE = /* @__PURE__ */ contextVariable<HolderScope | undefined>(undefined, 'the running holders');

/** Until this is set, no call reads the context. */
let isInUse = false;
/** The scope of the code after a block, while compiled code calls a further disposer of that block. */
let scopeAfterBlock: HolderScope | undefined;

/** Returns the holders whose work the running code is. */
export function getHolders(): readonly Holder[] {
  return (isInUse ? peekContext(SCOPE)?.holders : undefined) ?? NO_HOLDERS;
}

/**
 * Runs `work`, and all that it awaits or starts, as the work of `holders`. Even without any, this starts the tracking
 * of contexts, which must precede the `await` before {@link enterHolders}.
 */
export function runAsHolders<Result>(holders: readonly Holder[], work: () => Result): Result {
  isInUse = true;
  return SCOPE.run({ holders }, work);
}

/** Runs work that other callers share, or that outlives its caller. Keeps all other context variables. */
export function runOutsideHolders<Result>(work: () => Result): Result {
  return getHolders().length === 0 ? work() : SCOPE.run(undefined, work);
}

/** Makes a listener part of the work that adds it, and not of the work that causes its event. */
export function bindToHolders<Args extends readonly unknown[], Result>(
  listener: (...args: Args) => Result,
): (...args: Args) => Result {
  const holders = getHolders();
  if (holders.length === 0) return (...args) => runOutsideHolders(() => listener(...args));
  return (...args) => runAsHolders(holders, () => listener(...args));
}

/** Makes the rest of the running function the work of `holders`. Branches that it has started keep their holders. */
export function enterHolders(holders: readonly Holder[]): HolderScope {
  const scope = { holders };
  enterContext(SCOPE, scope);
  return scope;
}

/**
 * For libraries: implements `Symbol.asyncDispose`, which must return the result unchanged. Otherwise the code after an
 * `await using` block that has lost a lock stays fenced, if that block is compiled for a runtime without this syntax.
 */
export function runDisposer(dispose: () => Promise<void>): Promise<void> {
  return leaveBlock(undefined, dispose);
}

/**
 * Like {@link runDisposer}. The code after the block is no longer the work of `holder`.
 *
 * Compiled code only calls the first disposer of a block in the context of that block. It calls each further one from
 * `then` of the previous result. So the first disposer enters a new scope, and passes it on through `then`. A native
 * `await` never calls that method, and runs each disposer in the context of the block.
 */
export function leaveBlock(holder: Holder | undefined, dispose: () => Promise<void>): Promise<void> {
  const holders = getHolders();
  if (holders.length === 0) return dispose();
  const scope = scopeAfterBlock ?? enterHolders(holders);
  scope.holders = scope.holders.filter((other) => other !== holder);
  // A new promise, because `dispose` may return the same one to other callers.
  const disposal = dispose().then(() => undefined);
  // The caller's handlers must attach to the promise that it receives, or a rejection would count as unhandled.
  const attach = disposal.then.bind(disposal);
  const passScope = (next?: (value: unknown) => unknown) =>
    next &&
    ((value: unknown): unknown => {
      scopeAfterBlock = scope;
      try {
        return next(value);
      } finally {
        scopeAfterBlock = undefined;
      }
    });
  const then = (onDisposed?: () => unknown, onFailed?: () => unknown): Promise<unknown> =>
    attach(passScope(onDisposed), passScope(onFailed));
  // oxlint-disable-next-line unicorn/no-thenable -- The object is a promise already.
  return Object.assign(disposal, { then });
}
