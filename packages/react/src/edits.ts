/**
 * The unsaved edits of a list, for `useEditableList`.
 *
 * Each row has a queue, and only its first edit is in flight or has failed. So a retry never overwrites a later edit
 * of the same row, and no edit runs before its row has been created.
 */
import { DecoraftError, type ErrorCode } from 'decoraft/client';
import type { Reset } from './cluster-events.js';
import type { Draft } from './drafts.js';
import { clearErrors } from './last-action.js';

/** After these errors, a retry would fail in the same way. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set([
  'CommandRejected',
  'InvalidArgument',
  'NotFound',
  'AlreadyExists',
  'PermissionDenied',
]);

export type Key = string | number;

/** Options of `useEditableList`. */
export interface EditOptions<Item> {
  /** Returns the identity of an item. The page must choose that of a new item, and send it with the command. */
  readonly getKey: (item: Item) => string | number;
  /**
   * Declares that each command of this list has the same effect if it runs twice, as `setDone(true)` has. Otherwise a
   * command that may have run has no `retry`. False by default.
   */
  readonly isIdempotent?: boolean;
}

/** An item of a list, with the state of its edits. */
export interface EditableRow<Item> {
  /** Includes the unsaved changes. */
  readonly item: Item;
  readonly status: 'saved' | 'pending' | 'failed';
  /** Whether the removal of the item is pending or has failed. */
  readonly isRemoving: boolean;
  /** Set while `failed`. Its `mayHaveHappened` covers all attempts. */
  readonly error?: DecoraftError | undefined;
  /** Calls the failed command again. Set while `failed`, unless the command could then take effect twice. */
  readonly retry?: () => void;
  /** Forgets the unsaved edits of the row. Set while `failed`. It does not undo a command that has run. */
  readonly discard?: () => void;
  /** Set while the editor of the row is open: see `EditableList.edit`. */
  readonly draft?: Draft<Item>;
}

export interface Edit<Item> {
  readonly kind: 'add' | 'change' | 'remove';
  readonly item: Item;
  readonly changes?: Partial<Item>;
  /** Whether the editor of the row shows a refusal, in place of the list. */
  readonly isDraft?: boolean;
  readonly command: () => Promise<unknown>;
}

interface QueuedEdit<Item> extends Edit<Item> {
  readonly resolve: (isSaved: boolean) => void;
  readonly reject: (refusal: DecoraftError) => void;
}

interface Queue<Item> {
  readonly key: Key;
  /** The position of the row at its first edit. The row stays there if the list loses the item. */
  readonly index: number;
  /** The item before the edits, in case the list loses it. */
  item: Item;
  /** The oldest first. */
  readonly edits: QueuedEdit<Item>[];
  hasFailed: boolean;
  /** The failure of the first edit. It is kept during a retry, because that attempt may have run. */
  error: DecoraftError | undefined;
}

export interface EditsOwner<Item> {
  readonly getOptions: () => EditOptions<Item>;
  /** Must show `update(items)` until the list has a result from after the command. */
  readonly onSaved: (update: (items: readonly Item[]) => readonly Item[]) => void;
  readonly onRefused: (refusal: DecoraftError) => void;
  readonly onChanged: () => void;
}

export class Edits<Item> {
  readonly #owner: EditsOwner<Item>;
  /** By the key of their row, in the order of their first edits. */
  readonly #queues = new Map<Key, Queue<Item>>();
  #isLoggedOut = false;

  constructor(owner: EditsOwner<Item>) {
    this.#owner = owner;
  }

  get hasUnsaved(): boolean {
    return this.#queues.size > 0;
  }

  get isLoggedOut(): boolean {
    return this.#isLoggedOut;
  }

  /** Returns the items of the list with all unsaved edits. */
  getRows(items: readonly Item[]): EditableRow<Item>[] {
    const missing = new Set(this.#queues.values());
    const rows = items.map((item): EditableRow<Item> => {
      const queue = this.#queues.get(this.#getKey(item));
      if (!queue) return { item, status: 'saved', isRemoving: false };
      missing.delete(queue);
      return this.#toRow(queue, item);
    });
    for (const queue of missing) rows.splice(queue.index, 0, this.#toRow(queue, queue.item));
    return rows;
  }

  /**
   * Queues an edit. If an earlier edit of its row has failed, retries that first.
   *
   * @param shown The rows that the user sees.
   */
  submit(edit: Edit<Item>, shown: readonly EditableRow<Item>[]): Promise<boolean> {
    const key = this.#getKey(edit.item);
    const index = shown.findIndex(({ item }) => this.#getKey(item) === key);
    const queue = this.#queues.get(key) ?? createQueue(key, Math.max(index, 0), edit.item);
    this.#queues.set(key, queue);
    const result = new Promise<boolean>((resolve, reject) => queue.edits.push({ ...edit, resolve, reject }));
    // The page also receives a refusal from `onRefused`, so it may ignore this promise.
    result.catch(() => undefined);
    clearErrors();
    if (queue.edits.length === 1 || this.#mayRetry(queue)) void this.#send(queue);
    else this.#owner.onChanged();
    return result;
  }

  /**
   * The next user must neither see nor retry the edits of the former one. But a logout keeps them, because an outage of
   * the route for tokens causes one too.
   */
  handleReset({ reason }: Reset): void {
    this.#isLoggedOut = reason === 'loggedOut';
    if (reason === 'userChanged') for (const queue of this.#queues.values()) this.#drop(queue);
    this.#owner.onChanged();
  }

  #toRow(queue: Queue<Item>, saved: Item): EditableRow<Item> {
    const { edits, error, hasFailed } = queue;
    const item = edits.reduce(applyChanges, saved);
    const isRemoving = edits.at(-1)?.kind === 'remove';
    if (!hasFailed) return { item, status: 'pending', isRemoving };
    // A page may call these twice, or after the row has changed.
    const retry = (): void => {
      clearErrors();
      if (this.#mayRetry(queue)) void this.#send(queue);
    };
    const discard = (): void => {
      clearErrors();
      if (queue.hasFailed) this.#drop(queue);
    };
    return { item, status: 'failed', isRemoving, error, discard, ...(this.#mayRetry(queue) && { retry }) };
  }

  #mayRetry({ error, hasFailed }: Queue<Item>): boolean {
    return hasFailed && (!error?.mayHaveHappened || this.#owner.getOptions().isIdempotent === true);
  }

  /** Sends the first edit of a queue, and then the following ones. */
  async #send(queue: Queue<Item>): Promise<void> {
    queue.hasFailed = false;
    while (queue.edits.length > 0 && !queue.hasFailed) {
      this.#owner.onChanged();
      const error = await attempt(queue.edits[0]!);
      if (this.#queues.get(queue.key) !== queue) return;
      if (!error) this.#handleSuccess(queue);
      else if (isRefusal(error)) this.#handleRefusal(queue, error);
      else handleFailure(queue, error);
    }
    if (queue.hasFailed) this.#owner.onChanged();
    else this.#drop(queue);
  }

  #handleSuccess(queue: Queue<Item>): void {
    const edit = queue.edits.shift()!;
    queue.error = undefined;
    queue.item = applyChanges(queue.item, edit);
    edit.resolve(true);
    const isEdited = (item: Item): boolean => this.#getKey(item) === queue.key;
    // The list may have the edit already, and must not show it twice.
    this.#owner.onSaved((items) => {
      if (edit.kind === 'add') return items.some(isEdited) ? items : [edit.item, ...items];
      if (edit.kind === 'remove') return items.filter((item) => !isEdited(item));
      return items.map((item) => (isEdited(item) ? applyChanges(item, edit) : item));
    });
  }

  #handleRefusal(queue: Queue<Item>, refusal: DecoraftError): void {
    // Without the row, its later edits would fail too, and hide the reason.
    const { isDraft, kind } = queue.edits[0]!;
    const count = kind === 'add' ? queue.edits.length : 1;
    for (const { reject } of queue.edits.splice(0, count)) reject(refusal);
    queue.error = undefined;
    if (!isDraft) this.#owner.onRefused(refusal);
  }

  #drop(queue: Queue<Item>): void {
    for (const { resolve } of queue.edits.splice(0)) resolve(false);
    queue.hasFailed = false;
    this.#queues.delete(queue.key);
    this.#owner.onChanged();
  }

  #getKey(item: Item): Key {
    return this.#owner.getOptions().getKey(item);
  }
}

function createQueue<Item>(key: Key, index: number, item: Item): Queue<Item> {
  return { key, index, item, edits: [], hasFailed: false, error: undefined };
}

function applyChanges<Item>(item: Item, { changes }: Edit<Item>): Item {
  return changes ? { ...item, ...changes } : item;
}

/** Calls the command of an edit. Returns its error, if any. */
async function attempt<Item>({ command, kind }: Edit<Item>): Promise<DecoraftError | undefined> {
  try {
    await command();
    return undefined;
  } catch (thrown) {
    const error = DecoraftError.from(thrown);
    // An earlier attempt, or another user, has removed the entity.
    const isRemoved = kind === 'remove' && Object(error.data).missingEntity;
    return isRemoved ? undefined : error;
  }
}

function isRefusal({ code, mayHaveHappened }: DecoraftError): boolean {
  return REFUSALS.has(code) && !mayHaveHappened;
}

function handleFailure<Item>(queue: Queue<Item>, error: DecoraftError): void {
  queue.hasFailed = true;
  // A retry that has not run says nothing about an earlier attempt.
  if (!queue.error?.mayHaveHappened) queue.error = error;
}
