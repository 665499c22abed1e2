/**
 * A live list consists of one live query for each page. If each page only had a start and a limit, an insertion
 * would push a row out of one page without moving it into the next, and a deletion would show a row twice. So each
 * page but the last is pinned: it ends at the cursor at which the next one starts, and grows or shrinks instead.
 *
 * The borders change when the user loads more, when a filter leaves the last page short, when a pinned page outgrows
 * its limit or becomes empty, and when a release replaces the index. The list keeps showing the old pages until all
 * new ones have arrived.
 *
 * An optimistic update changes the list as a whole, because a client cannot tell to which page a new row belongs. The
 * list shows that guess until all pages have a result from after the command.
 */
import {
  type Copies,
  copyData,
  DecoraftError,
  Listeners,
  type PageRequest,
  runOutsideStream,
} from '../../base/index.js';
import { isInvalidCursor } from '../../protocol/index.js';
import { Guess, type OptimisticListener } from './guess.js';
import { type LiveSnapshot, type LiveStore, subscribeInStream } from './live-query.js';

/** The largest limit that tables and indexes accept. */
const MAX_LIMIT = 1_000;
/** A filter can make a page short or empty. One load then adds up to this many pages to find its items. */
const MAX_SHORT_PAGES = 25;
/** After this many reloads in a row, the cause is not a release: the query refuses its own cursors. */
const MAX_RELOADS = 5;

const THROUGH_IGNORED =
  'the query of a live list ignores the option `through`; pass its whole PageRequest on, as in this.rows.page({ ...page })';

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
  /** Whether further items may follow the last one. */
  readonly hasMore: boolean;
  /** True from a call of {@link loadMore} until its items are shown, and while the list continues after a short page. */
  readonly isLoadingMore: boolean;
  /** Appends the next `limit` items. Does nothing without {@link hasMore}, or while {@link isLoadingMore}. */
  readonly loadMore: () => void;
}

/**
 * A list of live pages, from `createLiveList`. Its queries run while it has a subscriber. As with a live query,
 * `getSnapshot` and each subscriber have their own copies of the items.
 */
export interface LiveList<Item> {
  /** Returns the same object until the list changes. */
  readonly getSnapshot: () => LiveListState<Item>;
  /** Calls `listener` after every later change of the snapshot. Returns a function that unsubscribes. */
  readonly subscribe: (listener: (snapshot: LiveListState<Item>) => void) => () => void;
}

/** The live query of one page. */
export interface PageQuery<Item> extends Pick<
  LiveStore,
  'addList' | 'findOwner' | 'isRefreshing' | 'refresh' | 'subscribe'
> {
  readonly getSnapshot: () => LiveSnapshot<ListPage<Item>>;
}

interface Page<Item> {
  /**
   * - `last`: may end anywhere. It has the limit of the user, unless it has grown to keep an item in view.
   * - `pinned`: must have all items between its cursors. Its limit leaves room to grow.
   * - `halved`: replaces a pinned page that has outgrown its limit. Its `next` marks the middle, where it is divided.
   * - `probe`: ends where it starts, so it must be empty. It shows whether the user's query passes `through` on.
   */
  readonly kind: 'last' | 'pinned' | 'halved' | 'probe';
  readonly request: PageRequest;
  readonly query: PageQuery<Item>;
  /** The last result that had all items of the page. */
  complete: ListPage<Item> | undefined;
  /**
   * Whether the page joins its successor when it is empty. False until it, or a page that it joins, has had an item.
   * An index, or a query that filters its rows, can return an empty page with a `next`. Such a page would otherwise
   * be divided and joined forever. `#noteOutgrown` also sets this flag, so that such pages do not pile up.
   */
  mayJoin: boolean;
}

export class PagedList<Item> implements LiveList<Item> {
  readonly #request: PageRequest;
  readonly #getQuery: (request: PageRequest) => PageQuery<Item>;
  readonly #listeners = new Listeners();
  readonly #subscriptions = new Map<Page<Item>, () => void>();
  /** The pages whose items the state has. */
  #shown: readonly Page<Item>[];
  /** The pages that are shown as soon as all of them are live and complete. Usually the same as {@link #shown}. */
  #wanted: readonly Page<Item>[];
  /**
   * - `requested`: `loadMore()` waits until the last page is live, because its `next` is the new border.
   * - `loading`: further pages are wanted and not shown yet, after `loadMore()` or after a short page.
   */
  #more: 'idle' | 'requested' | 'loading' = 'idle';
  /** Whether the probe has had a result. It runs once, at the first `loadMore()`. */
  #isProbed = false;
  /** Set if the probe was not empty. The list then keeps its first page, and loads no other. */
  #probeError: DecoraftError | undefined;
  #isUpdating = false;
  /** The wanted pages grow until they have this many items. Returns to 0 when they are shown. */
  #minCount: number;
  /** The number of reloads since all wanted pages were last live. */
  #reloadCount = 0;
  /** The number of pages that have outgrown their limits since all empty pages were last allowed to join. */
  #outgrownCount = 0;
  /** The list after its optimistic updates. While it is set, its items replace those of {@link #shown}. */
  #guess: Guess<ListPage<Item>> | undefined;
  /** Unsubscribes from optimistic updates. Set while the list has a subscriber. */
  #stopGuessing: (() => void) | undefined;
  #state: LiveListState<Item>;
  /** The copies that {@link getSnapshot} has returned. */
  readonly #copies: Copies = new WeakMap();

  /** @param request Selects the first page. */
  constructor(request: PageRequest, getQuery: (request: PageRequest) => PageQuery<Item>) {
    this.#request = request;
    this.#getQuery = getQuery;
    this.#minCount = request.limit;
    this.#wanted = [this.#createLastPage(request.after)];
    this.#shown = this.#wanted;
    this.#state = this.#computeState([]);
  }

  readonly getSnapshot = (): LiveListState<Item> => {
    // A list without subscribers is not notified of a reset.
    if (this.#listeners.size === 0 && this.#wasReset()) this.#update();
    return copyData(this.#state, this.#copies);
  };

  readonly subscribe = (listener: (snapshot: LiveListState<Item>) => void): (() => void) => {
    const owner = this.#getQuery(this.#request).findOwner();
    const copies: Copies = new WeakMap();
    return subscribeInStream(
      owner,
      (notify) => this.#addListener(notify),
      (error) => {
        const ended =
          error && ({ items: [], status: 'failed', error, hasMore: false, isLoadingMore: false } as const);
        listener(ended ? { ...this.#state, ...ended } : copyData(this.#state, copies));
      },
    );
  };

  #addListener(listener: () => void): () => void {
    const stop = this.#listeners.add(listener);
    this.#stopGuessing ??= this.#getQuery(this.#request).addList(this.#addGuess);
    this.#update();
    return () => {
      stop();
      if (this.#listeners.size === 0) {
        this.#stopGuessing?.();
        this.#stopGuessing = undefined;
        this.#guess = undefined;
      }
      this.#update();
    };
  }

  readonly #loadMore = (): void => {
    if (!this.#state.hasMore || this.#more !== 'idle' || this.#probeError) return;
    this.#more = 'requested';
    this.#minCount = this.#state.items.length + this.#request.limit;
    this.#update();
  };

  readonly #addGuess: OptimisticListener = (command, update) => {
    if (this.#getShownStatus() === 'loading' || this.#findError(this.#shown)) return;
    const guess: Guess<ListPage<Item>> =
      this.#guess ?? new Guess(this.#joinShown(), () => this.#settle(guess));
    guess.add(command, (page) => update(page) as ListPage<Item>);
    this.#guess = guess;
    this.#publish();
  };

  /** Runs when a command of the guess has ended. After the last command, all pages are read again. */
  #settle(guess: Guess<ListPage<Item>>): void {
    if (guess !== this.#guess) return;
    if (!guess.isPending) {
      // An insertion into a full last page would push a row out of view, perhaps the new one.
      this.#minCount = Math.max(this.#minCount, guess.value.items.length);
      for (const { query } of this.#subscriptions.keys()) query.refresh();
    }
    this.#update();
  }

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
      if (!this.#guess?.isPending) this.#showWhenReady();
    } finally {
      this.#isUpdating = false;
    }
    this.#publish();
  }

  #showWhenReady(): void {
    if (this.#wanted.every((page) => isLiveAndComplete(page))) {
      this.#shown = this.#wanted;
      this.#guess = undefined;
      this.#minCount = 0;
      this.#reloadCount = 0;
      if (this.#more === 'loading') this.#more = 'idle';
      this.#syncSubscriptions();
    } else if (this.#findError(this.#wanted) && this.#shown.every((page) => isLiveAndComplete(page))) {
      // A further page that cannot be loaded must not keep the guess forever.
      this.#guess = undefined;
    }
  }

  /** Whether a page has lost its value, because the user or the cluster has changed. */
  #wasReset(): boolean {
    return this.#shown.some(({ complete, query }) => complete && query.getSnapshot().status === 'loading');
  }

  /** Returns to the first page. The borders are dropped too, because cursors contain keys of the previous user's rows. */
  #startOver(): void {
    this.#wanted = [this.#createLastPage(this.#request.after)];
    this.#shown = this.#wanted;
    this.#more = 'idle';
    this.#guess = undefined;
    this.#minCount = this.#request.limit;
    this.#reloadCount = 0;
  }

  /** Loads as many items again as the list has, with new cursors. The old items stay in view meanwhile. */
  #reload(): void {
    const first = this.#createLastPage(this.#request.after);
    if (this.#more === 'requested') this.#more = 'loading';
    this.#minCount = Math.max(this.#minCount, this.#state.items.length, this.#request.limit);
    this.#reloadCount += 1;
    this.#wanted = [first];
    // The first page may be running already, and still have a `next` from before the release.
    first.query.refresh();
  }

  #syncSubscriptions(): void {
    const needed = new Set(this.#listeners.size > 0 ? [...this.#shown, ...this.#wanted] : []);
    for (const page of needed)
      if (!this.#subscriptions.has(page))
        this.#subscriptions.set(
          page,
          runOutsideStream(() => page.query.subscribe(() => this.#update())),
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
      this.#reload();
      return true;
    }
    // Without `through`, a pinned page never ends at its border, and would be divided until it has read the whole table.
    const probe = this.#wanted.find(({ kind }) => kind === 'probe');
    if (probe) return this.#finishProbe(probe);
    for (const [at, page] of this.#wanted.entries()) {
      const { status, value } = page.query.getSnapshot();
      if (status !== 'live' || page.query.isRefreshing) continue;
      if (value.items.length > 0) page.mayJoin = true;
      const following = this.#wanted[at + 1];
      if (!following) return this.#extend(page, value);
      if (value.next !== undefined && !isComplete(page, value)) {
        if (page.complete) this.#noteOutgrown();
        this.#wanted = this.#wanted.toSpliced(at, 1, ...this.#divide(page, value.next, value.items.length));
        return true;
      }
      // An empty page joins its successor, so that the number of queries stays small. It never joins the last page:
      // rows that the query hides would count towards the limit of that page, and push visible rows out.
      if (value.items.length === 0 && page.mayJoin && following.kind !== 'last') {
        const joined = this.#createPinnedPage(page.request.after, following.request.through);
        joined.mayJoin = following.mayJoin;
        this.#wanted = this.#wanted.toSpliced(at, 2, joined);
        return true;
      }
    }
    return false;
  }

  /**
   * Limits the number of empty pages. A page whose entries a filter skips looks the same after those entries have moved
   * to other pages, so the list cannot detect that the page is no longer needed. Instead, all empty pages may join
   * whenever divisions have doubled the number of pages. A joined page that is too long is divided again.
   */
  #noteOutgrown(): void {
    this.#outgrownCount += 1;
    if (2 * this.#outgrownCount < this.#wanted.length) return;
    this.#outgrownCount = 0;
    for (const page of this.#wanted) page.mayJoin = true;
  }

  /** Loads further items if the user or {@link #minCount} needs them. Returns whether it has done so. */
  #extend(last: Page<Item>, { items, next }: ListPage<Item>): boolean {
    const isRequested = this.#more === 'requested';
    if (isRequested) this.#more = 'loading';
    const isShort = items.length < last.request.limit;
    if (isShort && next !== undefined) {
      // New entries that a filter skips may have pushed items, or the end of the list, beyond the scan of this page.
      const { hasMore, items: shownItems } = this.#state;
      // A list that has shown its end searches for further items, so that it reaches the end again.
      const furtherCount = hasMore ? 0 : this.#request.limit;
      this.#minCount = Math.max(this.#minCount, shownItems.length + furtherCount);
    }
    const missingCount = this.#countMissing();
    if (next === undefined || this.#probeError || (!isRequested && missingCount <= 0)) return false;
    if (isShort && this.#wanted.length >= this.#shown.length + MAX_SHORT_PAGES) return false;
    if (isShort) this.#more = 'loading';
    // If a full page lacks only a few items, a higher limit shows them without loading a whole further page.
    const limit = last.request.limit + missingCount;
    const canGrow = !isRequested && !isShort && missingCount < this.#request.limit && limit <= this.#maxLimit;
    if (canGrow)
      this.#wanted = this.#wanted.toSpliced(-1, 1, this.#createPage('last', { ...last.request, limit }));
    else this.#appendPage(last, next);
    return true;
  }

  /** Returns how many items the wanted pages lack for {@link #minCount}: negative for a surplus, 0 while any loads. */
  #countMissing(): number {
    if (!this.#wanted.every((page) => isLiveAndComplete(page))) return 0;
    const counts = this.#wanted.map(({ query }) => query.getSnapshot().value!.items.length);
    return this.#minCount - counts.reduce((sum, count) => sum + count, 0);
  }

  /** Pins the last page, and adds a new one. */
  #appendPage(last: Page<Item>, next: string): void {
    const pinned = this.#createPinnedPage(last.request.after, next);
    const probes = this.#isProbed
      ? []
      : [this.#createPage('probe', { after: next, through: next, limit: 1 })];
    this.#wanted = [...this.#wanted.slice(0, -1), pinned, ...probes, this.#createLastPage(next)];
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
    return [this.#createPinnedPage(request.after, next), this.#createPinnedPage(next, request.through)];
  }

  #createLastPage(after: string | undefined): Page<Item> {
    const { limit, through } = this.#request;
    return this.#createPage('last', { after, through, limit });
  }

  #createPinnedPage(after: string | undefined, through: string | undefined): Page<Item> {
    return this.#createPage('pinned', { after, through, limit: this.#maxLimit });
  }

  get #maxLimit(): number {
    return Math.min(2 * this.#request.limit, MAX_LIMIT);
  }

  #createPage(kind: Page<Item>['kind'], request: PageRequest): Page<Item> {
    return { kind, request, query: this.#getQuery(request), complete: undefined, mayJoin: false };
  }

  /** Whether a release has changed the index since this list chose a border of the page, so the list must reload. */
  #hasOutdatedCursor({ query, request }: Page<Item>): boolean {
    const hasOwnCursor = request.after !== this.#request.after || request.through !== this.#request.through;
    return hasOwnCursor && this.#reloadCount < MAX_RELOADS && isInvalidCursor(query.getSnapshot().error);
  }

  /** Computes the state, and notifies the listeners if it has changed. */
  #publish(): void {
    const before = this.#state;
    const state = this.#computeState(before.items);
    if (haveSameElements(Object.values(state), Object.values(before))) return;
    this.#state = state;
    this.#listeners.emit();
  }

  #computeState(itemsBefore: readonly Item[]): LiveListState<Item> {
    for (const page of this.#shown) {
      const { value } = page.query.getSnapshot();
      if (value && isComplete(page, value)) page.complete = value;
    }
    const shownError = this.#findError(this.#shown);
    const error = shownError ?? this.#probeError ?? this.#findError(this.#wanted);
    const items = shownError ? [] : (this.#guess?.value ?? this.#joinShown()).items;
    const isSearching = items.length === 0 && this.#more === 'loading';
    const status = isSearching ? 'loading' : this.#getShownStatus();
    return {
      items: haveSameElements(items, itemsBefore) ? itemsBefore : items,
      status: error ? 'failed' : status,
      error,
      hasMore: !shownError && this.#shown.at(-1)?.complete?.next !== undefined,
      isLoadingMore: this.#more !== 'idle' && !error,
      loadMore: this.#loadMore,
    };
  }

  /** Returns the shown pages as one. Its other properties, such as `next`, are those of the last page. */
  #joinShown(): ListPage<Item> {
    return {
      ...this.#shown.at(-1)!.complete,
      items: this.#shown.flatMap(({ complete }) => complete?.items ?? []),
    };
  }

  /** Ignores the error of an outdated cursor, because the list reloads instead of failing. */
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
  return status === 'live' && !page.query.isRefreshing && isComplete(page, value);
}

function haveSameElements(one: readonly unknown[], other: readonly unknown[]): boolean {
  return one.length === other.length && one.every((element, at) => element === other[at]);
}
