import type { Unsubscribe } from 'decoraft/client';
import { applyAwarenessUpdate, type Awareness, encodeAwarenessUpdate } from 'y-protocols/awareness';
import * as Y from 'yjs';
import type { RoomsClient } from './generated/rooms.client.js';

/** Keeps a document of Yjs equal to that of its room, whichever server has it. */
export class Provider {
  readonly #rooms: RoomsClient;
  readonly #name: string;
  readonly #ydoc: Y.Doc;
  #saved: Promise<unknown> = Promise.resolve();
  #stop: Unsubscribe | undefined;
  #retry: ReturnType<typeof setTimeout> | undefined;
  editCount = 0;
  /** Called when the first `count` local edits are durable, and with the error if a save has failed. */
  onSaved: (count: number, error?: unknown) => void = () => undefined;

  constructor(rooms: RoomsClient, name: string, ydoc: Y.Doc) {
    [this.#rooms, this.#name, this.#ydoc] = [rooms, name, ydoc];
  }

  /** Resolves when the room has admitted this user. The result ends the subscription, and reports its end. */
  async open(awareness?: Awareness): Promise<Unsubscribe> {
    const stop = await this.#rooms.onUpdate(this.#name, ({ isCursor, update }) => {
      if (!isCursor) Y.applyUpdate(this.#ydoc, update, this);
      else if (awareness) applyAwarenessUpdate(awareness, update, this);
    });
    this.#stop = stop;
    stop.onGap(() => this.#track(this.#sync()));
    this.#ydoc.on('update', (update, origin) => {
      if (origin === this) return;
      this.editCount += 1;
      // An edit builds on the earlier ones, so it only counts as saved together with them.
      this.#track(Promise.all([this.#saved, this.#rooms.edit(this.#name, update)]));
    });
    awareness?.on('update', ({ added }: { added: number[] }, origin: unknown) => {
      if (origin === this && added.length === 0) return;
      this.#rooms
        .point(this.#name, encodeAwarenessUpdate(awareness, [this.#ydoc.clientID]))
        .catch(() => undefined);
    });
    this.#track(this.#sync());
    return stop;
  }

  /** Exchanges all that either side lacks, so it makes up for missed events and for failed saves. */
  async #sync(): Promise<void> {
    const { update, vector } = await this.#rooms.compare(this.#name, Y.encodeStateVector(this.#ydoc));
    Y.applyUpdate(this.#ydoc, update, this);
    await this.#rooms.edit(this.#name, Y.encodeStateAsUpdate(this.#ydoc, vector));
  }

  #track(saved: Promise<unknown>): void {
    const count = this.editCount;
    this.#saved = saved;
    saved.then(() => this.onSaved(count), this.#fail);
  }

  /** A gap repairs most failures. This covers the others, such as a timeout. */
  readonly #fail = (error: unknown): void => {
    this.onSaved(0, error);
    if (this.#retry) return;
    this.#retry = setTimeout(() => {
      this.#retry = undefined;
      if (this.#stop?.status.kind === 'live') this.#track(this.#sync());
    }, 1_000);
  };
}
