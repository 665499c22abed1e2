/**
 * A live list consists of one live query for each page. If each page only had a start and a limit, an insertion
 * would push a row out of one page without moving it into the next, and a deletion would show a row twice. So each
 * page but the last is pinned: it ends at the cursor at which the next one starts, and grows or shrinks instead.
 *
 * The borders change when the user loads more, when a pinned page outgrows its limit, and when one becomes empty.
 * The list keeps showing the old pages until all new ones have arrived.
 */
import type { PageRequest } from 'decoraft';
import { DecoraftError, type LiveQuery, type LiveSnapshot } from 'decoraft/client';

/** The largest limit that tables and indexes accept. */
const MAX_LIMIT = 1_000;

const THROUGH_IGNORED =
  'useLiveList: the query ignores the option `through`; pass its whole PageRequest on, as in this.rows.page({ ...page })';

/** The result of an `@index`, or of a query that returns a `page` of a table. */
export interface ListPage<Item> {
  readonly items: readonly Item[];
  readonly next?: string | undefined;
}

export interface LiveListState<Item> {
  /** The items of all loaded pages. Empty while `loading`, and if a page that was shown has failed. */
  readonly items: readonly Item[];
  /** As for a live query. `stale` or `failed` if any page is. */
  readonly status: LiveSnapshot<unknown>['status'];
  /** Set while `failed`. */
  readonly error: DecoraftError | undefined;
  /** Whether further items follow the last one. */
  readonly hasMore: boolean;
  /** True from a call of {@link loadMore} until its items are shown. */
  readonly isLoadingMore: boolean;
  /** Appends the next `limit` items. Does nothing without {@link hasMore}, or while {@link isLoadingMore}. */
  readonly loadMore: () => void;
}

export const LOADING_LIST: LiveListState<never> = {
  items: [],
  status: 'loading',
  error: undefined,
  hasMore: false,
  isLoadingMore: false,
  loadMore: () => undefined,
};

interface Page<Item> {
  /**
   * - `last`: has the limit of the user, and may end anywhere.
   * - `pinned`: must have all items between its cursors. Its limit leaves room to grow.
   * - `halved`: replaces a pinned page that has outgrown its limit. Its `next` marks the middle, where it is divided.
   * - `probe`: ends where it starts, so it must be empty. It shows whether the user's query passes `through` on.
   */
  readonly kind: 'last' | 'pinned' | 'halved' | 'probe';
  readonly request: PageRequest;
  readonly query: LiveQuery<ListPage<Item>>;
  /** The last result that had all items of the page. */
  complete: ListPage<Item> | undefined;
  /**
   * Whether the page joins its successor when it is empty. False for a new half of a page, until it has had an item.
   * An index, or a query that filters its rows, can return an empty page with a `next`. Such a page would otherwise
   * be divided and joined forever.
   */
  mayJoin: boolean;
}

/** An external store for `useSyncExternalStore`. Its queries run while it has a subscriber. */
export class LiveList<Item> {
  readonly #request: PageRequest;
  readonly #getQuery: (request: PageRequest) => LiveQuery<ListPage<Item>>;
  readonly #listeners = new Set<() => void>();
  readonly #subscriptions = new Map<Page<Item>, () => void>();
  /** The pages whose items the state has. */
  #shown: readonly Page<Item>[];
  /** The pages that are shown as soon as all of them are live and complete. Usually the same as {@link #shown}. */
  #wanted: readonly Page<Item>[];
  /** `requested` until the last page is live, because its `next` is the new border. */
  #more: 'idle' | 'requested' | 'loading' = 'idle';
  /** Whether the probe has had a result. It runs once, at the first `loadMore()`. */
  #isProbed = false;
  /** Set if the probe was not empty. The list then keeps its first page, and loads no other. */
  #probeError: DecoraftError | undefined;
  #isUpdating = false;
  #state: LiveListState<Item> = LOADING_LIST;

  /** @param request Selects the first page. */
  constructor(request: PageRequest, getQuery: (request: PageRequest) => LiveQuery<ListPage<Item>>) {
    this.#request = request;
    this.#getQuery = getQuery;
    this.#wanted = [this.#createLastPage(request.after)];
    this.#shown = this.#wanted;
    this.#publish();
  }

  readonly getSnapshot = (): LiveListState<Item> => {
    // A list without subscribers is not notified of a reset.
    if (this.#listeners.size === 0 && this.#wasReset()) this.#update();
    return this.#state;
  };

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    this.#update();
    return () => {
      this.#listeners.delete(listener);
      this.#update();
    };
  };

  readonly #loadMore = (): void => {
    if (!this.#state.hasMore || this.#more !== 'idle' || this.#probeError) return;
    this.#more = 'requested';
    this.#update();
  };

  /** Runs after each change of a page. */
  #update(): void {
    // On a closed connection, a query fails during `subscribe`. The running update reads that result.
    if (this.#isUpdating) return;
    this.#isUpdating = true;
    try {
      if (this.#wasReset()) this.#startOver();
      // A new page can be live at once, if another component shows it too.
      do this.#syncSubscriptions();
      while (this.#moveBorder());
      if (this.#wanted.every((page) => isLiveAndComplete(page))) {
        this.#shown = this.#wanted;
        if (this.#more === 'loading') this.#more = 'idle';
        this.#syncSubscriptions();
      }
    } finally {
      this.#isUpdating = false;
    }
    this.#publish();
  }

  /** Whether a page has lost its value, because the user or the cluster has changed. */
  #wasReset(): boolean {
    return this.#shown.some(({ complete, query }) => complete && query.getSnapshot().status === 'loading');
  }

  /** Also drops the borders: a cursor contains the key of a row. */
  #startOver(): void {
    this.#wanted = [this.#createLastPage(this.#request.after)];
    this.#shown = this.#wanted;
    this.#more = 'idle';
  }

  #syncSubscriptions(): void {
    const needed = new Set(this.#listeners.size > 0 ? [...this.#shown, ...this.#wanted] : []);
    for (const page of needed)
      if (!this.#subscriptions.has(page))
        this.#subscriptions.set(
          page,
          page.query.subscribe(() => this.#update()),
        );
    for (const [page, unsubscribe] of this.#subscriptions) {
      if (needed.has(page)) continue;
      this.#subscriptions.delete(page);
      unsubscribe();
    }
  }

  /** Makes the first change that the wanted pages need. Returns whether there was one. */
  #moveBorder(): boolean {
    if (this.#wanted.some((page) => this.#hasOutdatedCursor(page))) {
      this.#wanted = [this.#createLastPage(this.#request.after)];
      return true;
    }
    // Without `through`, a pinned page never ends at its border, and would be divided until it has read the whole table.
    const probe = this.#wanted.find(({ kind }) => kind === 'probe');
    if (probe) return this.#finishProbe(probe);
    for (const [at, page] of this.#wanted.entries()) {
      const { status, value } = page.query.getSnapshot();
      if (status !== 'live') continue;
      if (value.items.length > 0) page.mayJoin = true;
      const following = this.#wanted[at + 1];
      if (!following) return this.#appendPage(page, value);
      if (value.next !== undefined && !isComplete(page, value)) {
        this.#wanted = this.#wanted.toSpliced(at, 1, ...this.#divide(page, value.next, value.items.length));
        return true;
      }
      // An empty page joins its successor, so that the number of queries stays small. It never joins the last page:
      // rows that the query hides would count towards the limit of that page, and push visible rows out.
      if (value.items.length === 0 && page.mayJoin && following.kind !== 'last') {
        this.#wanted = this.#wanted.toSpliced(
          at,
          2,
          this.#createPinnedPage(page.request.after, following.request.through),
        );
        return true;
      }
    }
    return false;
  }

  /** If the user has requested more, pins the last page and adds a new one. Returns whether it has done so. */
  #appendPage(last: Page<Item>, { next }: ListPage<Item>): boolean {
    if (this.#more !== 'requested') return false;
    this.#more = 'loading';
    if (next === undefined) return false;
    const pinned = this.#createPinnedPage(last.request.after, next);
    const probes = this.#isProbed
      ? []
      : [this.#createPage('probe', { after: next, through: next, limit: 1 })];
    this.#wanted = [...this.#wanted.slice(0, -1), pinned, ...probes, this.#createLastPage(next)];
    return true;
  }

  /** Removes the probe when its result has arrived. Returns whether it has done so. */
  #finishProbe(probe: Page<Item>): boolean {
    const { status, value } = probe.query.getSnapshot();
    if (status !== 'live') return false;
    const isEmpty = value.items.length === 0 && value.next === undefined;
    this.#isProbed = true;
    if (!isEmpty) this.#probeError = new DecoraftError('InvalidArgument', THROUGH_IGNORED);
    this.#wanted = isEmpty ? this.#wanted.filter((page) => page !== probe) : this.#shown;
    return true;
  }

  /**
   * Returns the replacement of a page that has outgrown its limit. Dividing a pinned page at its `next` would leave
   * it full, so each further insertion would add another page. It is read with half of its items first.
   */
  #divide({ kind, request }: Page<Item>, next: string, itemCount: number): readonly Page<Item>[] {
    if (kind === 'pinned') {
      // A query that filters its rows may have returned none, which says nothing about the size of the page.
      const limit = itemCount > 0 ? Math.max(1, Math.floor(itemCount / 2)) : this.#request.limit;
      return [this.#createPage('halved', { ...request, limit })];
    }
    const halves = [
      this.#createPinnedPage(request.after, next),
      this.#createPinnedPage(next, request.through),
    ];
    for (const half of halves) half.mayJoin = false;
    return halves;
  }

  #createLastPage(after: string | undefined): Page<Item> {
    const { limit, through } = this.#request;
    return this.#createPage('last', { after, through, limit });
  }

  #createPinnedPage(after: string | undefined, through: string | undefined): Page<Item> {
    return this.#createPage('pinned', {
      after,
      through,
      limit: Math.min(2 * this.#request.limit, MAX_LIMIT),
    });
  }

  #createPage(kind: Page<Item>['kind'], request: PageRequest): Page<Item> {
    return { kind, request, query: this.#getQuery(request), complete: undefined, mayJoin: true };
  }

  /** Whether a release has changed the index since this list chose a border of the page. It starts over then. */
  #hasOutdatedCursor({ query, request }: Page<Item>): boolean {
    const hasOwnCursor = request.after !== this.#request.after || request.through !== this.#request.through;
    return hasOwnCursor && Object(query.getSnapshot().error?.data).isInvalidCursor === true;
  }

  /** Computes the state, and notifies the listeners if it has changed. */
  #publish(): void {
    for (const page of this.#shown) {
      const { value } = page.query.getSnapshot();
      if (value && isComplete(page, value)) page.complete = value;
    }
    const before = this.#state;
    const shownError = this.#findError(this.#shown);
    const error = shownError ?? this.#probeError ?? this.#findError(this.#wanted);
    const items = shownError ? [] : this.#shown.flatMap(({ complete }) => complete?.items ?? []);
    const state: LiveListState<Item> = {
      items: haveSameElements(items, before.items) ? before.items : items,
      status: error ? 'failed' : this.#getShownStatus(),
      error,
      hasMore: !shownError && this.#shown.at(-1)?.complete?.next !== undefined,
      isLoadingMore: this.#more !== 'idle' && !error,
      loadMore: this.#loadMore,
    };
    if (haveSameElements(Object.values(state), Object.values(before))) return;
    this.#state = state;
    for (const listener of this.#listeners) listener();
  }

  #findError(pages: readonly Page<Item>[]): DecoraftError | undefined {
    const failed = pages.find((page) => page.query.getSnapshot().error && !this.#hasOutdatedCursor(page));
    return failed?.query.getSnapshot().error;
  }

  #getShownStatus(): 'loading' | 'live' | 'stale' {
    if (this.#shown.some(({ complete }) => !complete)) return 'loading';
    return this.#shown.every(({ query }) => query.getSnapshot().status === 'live') ? 'live' : 'stale';
  }
}

/** Whether a result leaves no gap before the following page. */
function isComplete<Item>({ kind, request }: Page<Item>, { next }: ListPage<Item>): boolean {
  return kind === 'last' || next === undefined || next === request.through;
}

function isLiveAndComplete<Item>(page: Page<Item>): boolean {
  const { status, value } = page.query.getSnapshot();
  return status === 'live' && isComplete(page, value);
}

function haveSameElements(one: readonly unknown[], other: readonly unknown[]): boolean {
  return one.length === other.length && one.every((element, at) => element === other[at]);
}
