import { copyPrincipal, isVisitor, type Principal } from '../../base/index.js';
import { type Memo, type MemoTable, type Part, SHARED } from './memos.js';

/** The result of a root, with its memo and then one memo for each of its checks. */
export interface Resolved {
  readonly value: unknown;
  readonly memos: readonly Memo[];
}

/** The memos that may serve one caller at one moment. Use it only until the next memo enters the graph. */
export class Viewpoint {
  /** Equal for callers that no rule or query can tell apart. */
  readonly caller: string;
  readonly timeMs: number;
  readonly #own: ReadonlyMap<Part, Memo> | undefined;
  readonly #shared: ReadonlyMap<Part, Memo> | undefined;

  constructor(table: MemoTable, principal: Principal | undefined, timeMs: number) {
    this.caller = identify(principal);
    this.timeMs = timeMs;
    this.#own = table.findMemos(this.caller);
    this.#shared = table.findMemos(SHARED);
  }

  isCurrent({ state, timeMs }: Memo): boolean {
    return state === 'current' && (timeMs === undefined || timeMs === this.timeMs);
  }

  /** The caller must still pass the checks of the returned memo. */
  findCurrent(part: Part): Memo | undefined {
    const own = this.#own?.get(part);
    if (own && this.isCurrent(own)) return own;
    const shared = this.#shared?.get(part);
    return shared && this.isCurrent(shared) ? shared : undefined;
  }

  /** Also returns a memo that is doubtful or outdated. */
  findLatest(part: Part): Memo | undefined {
    return this.#own?.get(part) ?? this.#shared?.get(part);
  }

  /** Returns the result of a root if that needs no code of the user. Most viewers are served this way. */
  findResolved(root: Part): Resolved | undefined {
    const memo = this.findCurrent(root);
    if (!memo) return undefined;
    const memos = [memo];
    for (const check of memo.checks) {
      const admission = this.findCurrent(check);
      if (!admission || admission.value !== undefined) return undefined;
      memos.push(admission);
    }
    for (const used of memos) used.uses += 1;
    return { value: memo.value, memos };
  }
}

/**
 * Must be in the scope of each part. A memo lists no check that every user passes, and a visitor would fail such a check.
 * So visitors share results among themselves, but never with users.
 */
export const getAudience = (caller: Principal | undefined): string =>
  isVisitor(caller?.id) ? 'visitors' : 'users';

const callers = new WeakMap<Principal, string>();

function identify(principal: Principal | undefined): string {
  if (!principal) return 'unchecked';
  if (!callers.has(principal)) callers.set(principal, JSON.stringify(copyPrincipal(principal)));
  return callers.get(principal)!;
}
