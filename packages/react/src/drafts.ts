/** The open editors of a list, for `useEditableList`. A draft becomes an edit when the user saves it. */
import type { DecoraftError } from 'decoraft/client';
import type { Edit, EditableRow, Key } from './edits.js';
import { clearErrors } from './last-action.js';

/** The values in the editor of a row, which the user has not submitted yet. */
export interface Draft<Item> {
  /** The item from when the editor opened, with the changes of the user. */
  readonly value: Item;
  /** The refusal that has opened the editor again. The user may be typing elsewhere by then. */
  readonly error: DecoraftError | undefined;
  readonly set: (changes: Partial<Item>) => void;
  /** Closes the editor, and forgets its changes. */
  readonly cancel: () => void;
  /**
   * Closes the editor, and submits its changes as `list.change` does. Sends nothing if no property differs, by
   * `Object.is`. After a refusal, the editor opens again with the changes.
   *
   * @param command Also receives the item from when the editor opened, with which the machine can refuse a conflict.
   *   After a refusal, that is the item which the list had when it sent the refused command.
   */
  readonly save: (command: (value: Item, seen: Item) => Promise<unknown>) => void;
}

interface OpenDraft<Item> {
  /** The position of the row when the editor opened. The row stays there if the list loses the item. */
  readonly index: number;
  readonly seen: Item;
  readonly changes: Partial<Item>;
  readonly error?: DecoraftError;
}

export interface DraftsOwner<Item> {
  readonly getKey: (item: Item) => Key;
  /** Returns the item that the query now has under a key, without unsaved edits. */
  readonly findSaved: (key: Key) => Item | undefined;
  readonly submit: (edit: Edit<Item>) => Promise<boolean>;
  readonly onChanged: () => void;
}

export class Drafts<Item> {
  readonly #owner: DraftsOwner<Item>;
  readonly #drafts = new Map<Key, OpenDraft<Item>>();

  constructor(owner: DraftsOwner<Item>) {
    this.#owner = owner;
  }

  get hasUnsaved(): boolean {
    return [...this.#drafts.values()].some(isChanged);
  }

  /** Does nothing if the row already has a draft. */
  open(item: Item, shown: readonly EditableRow<Item>[]): void {
    const { getKey } = this.#owner;
    const key = getKey(item);
    const index = shown.findIndex((row) => getKey(row.item) === key);
    clearErrors();
    if (!this.#drafts.has(key)) this.#drafts.set(key, { index: Math.max(index, 0), seen: item, changes: {} });
    this.#owner.onChanged();
  }

  clear(): void {
    this.#drafts.clear();
  }

  /** Returns the rows with their drafts, and one more row for each draft whose item the list has lost. */
  addTo(listed: readonly EditableRow<Item>[]): EditableRow<Item>[] {
    const missing = new Map(this.#drafts);
    const rows = listed.map((row): EditableRow<Item> => {
      const key = this.#owner.getKey(row.item);
      const open = this.#drafts.get(key);
      missing.delete(key);
      return open ? { ...row, draft: this.#toDraft(key, open) } : row;
    });
    for (const [key, open] of missing) {
      const draft = this.#toDraft(key, open);
      rows.splice(open.index, 0, { item: open.seen, status: 'saved', isRemoving: false, draft });
    }
    return rows;
  }

  /** A page may call these functions twice before it renders again, so they read the current draft. */
  #toDraft(key: Key, { changes, error, seen }: OpenDraft<Item>): Draft<Item> {
    return {
      value: { ...seen, ...changes },
      error,
      set: (more) => {
        const open = this.#drafts.get(key);
        if (open) this.#drafts.set(key, { ...open, changes: { ...open.changes, ...more } });
        this.#owner.onChanged();
      },
      cancel: () => void this.#close(key),
      save: (command) => {
        const open = this.#close(key);
        if (open && isChanged(open)) this.#submit(key, open, command);
      },
    };
  }

  #submit(key: Key, open: OpenDraft<Item>, command: (value: Item, seen: Item) => Promise<unknown>): void {
    const { changes, seen } = open;
    // The command checks at least this version, so its refusal tells the user of a conflict with it.
    let checked = seen;
    const send = (): Promise<unknown> => {
      checked = this.#owner.findSaved(key) ?? checked;
      return command({ ...seen, ...changes }, seen);
    };
    const reopen = (error: DecoraftError): void => {
      // The user may have opened the editor again, and typed on.
      const latest = { ...changes, ...this.#drafts.get(key)?.changes };
      this.#drafts.set(key, { ...open, seen: checked, changes: latest, error });
      this.#owner.onChanged();
    };
    this.#owner.submit({ kind: 'change', item: seen, changes, command: send, isDraft: true }).catch(reopen);
  }

  #close(key: Key): OpenDraft<Item> | undefined {
    const open = this.#drafts.get(key);
    this.#drafts.delete(key);
    clearErrors();
    this.#owner.onChanged();
    return open;
  }
}

function isChanged<Item>({ changes, seen }: OpenDraft<Item>): boolean {
  return Object.entries(changes).some(([name, value]) => !Object.is(value, seen[name as keyof Item]));
}
