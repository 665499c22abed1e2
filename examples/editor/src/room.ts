import { DecoraftError } from 'decoraft/client';
import * as Y from 'yjs';
import type { Sharing } from './document.machine.js';
import type { DocumentClient } from './generated/document.client.js';

/** All rooms save at the same moments, so that the nodes write their commands together. */
const SAVE_INTERVAL_MS = 1_000;
/** A document must fit into one row. */
const MAX_BYTES = 1_000_000;

/** A document in the memory of its owner. Closes if the key is lost, a save fails, or its last guest leaves. */
export class Room {
  readonly ydoc: Y.Doc = new Y.Doc();
  readonly closed: AbortSignal;
  readonly #closing = new AbortController();
  readonly #stored: DocumentClient;
  readonly #maxRows: number;
  readonly #guests = new Set<{ user: string; removed: AbortController }>();
  #sharing: Sharing = { version: 0, editors: new Set() };
  #loading: Promise<void> | undefined;
  #log: { epoch: number; rows: number; bytes: number } | undefined;
  #unsaved: Uint8Array[] = [];
  #saved: Promise<unknown> = Promise.resolve();

  constructor(stored: DocumentClient, owned: AbortSignal, maxRows: number) {
    this.closed = AbortSignal.any([owned, this.#closing.signal]);
    this.#stored = stored;
    this.#maxRows = maxRows;
    const live = stored.with({ signal: this.closed }).live.getSharing();
    live.subscribe(({ value }) => value && this.#setSharing(value));
  }

  /** Returns a signal that aborts when the user loses access, or the room closes. */
  async enter(user: string, left: AbortSignal): Promise<AbortSignal> {
    const guest = { user, removed: new AbortController() };
    this.#guests.add(guest);
    left.addEventListener('abort', () => {
      this.#guests.delete(guest);
      this.#saved.then(() => this.#guests.size === 0 && this.#closing.abort()).catch(this.#fail);
    });
    this.#setSharing(await this.#stored.getSharing());
    if (!this.#sharing.editors.has(user))
      throw new DecoraftError('PermissionDenied', 'it is not shared with you');
    await (this.#loading ??= this.#load().catch(this.#fail));
    return AbortSignal.any([this.closed, guest.removed.signal]);
  }

  isOpenTo(user: string): boolean {
    return this.#log !== undefined && this.#sharing.editors.has(user);
  }

  /** Resolves when the update is durable. One command stores all updates of an interval. */
  save(update: Uint8Array): Promise<unknown> {
    const log = this.#log!;
    // Decoding comes first, because Yjs applies a damaged update in part.
    if (Y.decodeUpdate(update).structs.length > 0 && log.bytes + update.length > MAX_BYTES) {
      Object.assign(log, { rows: Infinity, bytes: Y.encodeStateAsUpdate(this.ydoc).length });
      if (log.bytes + update.length > MAX_BYTES)
        throw new DecoraftError('InvalidArgument', 'the document is full');
    }
    Y.applyUpdate(this.ydoc, update);
    log.bytes += update.length;
    if (this.#unsaved.push(update) > 1) return this.#saved;
    const delay = new Promise((resolve) =>
      setTimeout(resolve, SAVE_INTERVAL_MS - (Date.now() % SAVE_INTERVAL_MS)),
    );
    this.#saved = Promise.all([this.#saved, delay]).then(() => this.#append());
    this.#saved.catch(this.#fail);
    return this.#saved;
  }

  async #load(): Promise<void> {
    const epoch = await this.#stored.claim();
    const updates = await this.#stored.read();
    for (const update of updates) Y.applyUpdate(this.ydoc, update);
    this.#log = { epoch, rows: updates.length, bytes: Y.encodeStateAsUpdate(this.ydoc).length };
  }

  #append(): Promise<void> {
    const log = this.#log!;
    const updates = this.#unsaved.splice(0);
    const isWhole = ++log.rows > this.#maxRows;
    const row = isWhole ? Y.encodeStateAsUpdate(this.ydoc) : Y.mergeUpdates(updates);
    if (isWhole) Object.assign(log, { rows: 1, bytes: row.length });
    return this.#stored.append(log.epoch, row, isWhole);
  }

  #setSharing(sharing: Sharing): void {
    if (sharing.version <= this.#sharing.version) return;
    this.#sharing = sharing;
    for (const { removed, user } of this.#guests) if (!sharing.editors.has(user)) removed.abort();
  }

  readonly #fail = (error: unknown): void => this.#closing.abort(error);
}
