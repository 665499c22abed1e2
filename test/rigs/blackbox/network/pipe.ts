import type { Socket } from 'node:net';
import type { Random } from 'decoraft/internal/base';
import type { Wire } from './wire.js';

/** Maximum bytes buffered here. Beyond that, the sender must wait, as in any network. */
const HELD_BYTES = 262_144;

interface Held {
  /** `undefined` marks the end of the connection. */
  readonly chunk: Buffer | undefined;
  readonly dueMs: number;
}

/** Transfers the bytes of one connection in one direction, as its wire permits. */
export class Pipe {
  readonly #source: Socket;
  readonly #target: Socket;
  readonly #wire: Wire;
  readonly #random: Random;
  readonly #unwatch: () => void;
  readonly #held: Held[] = [];
  #heldBytes = 0;
  #lastDueMs = 0;
  /** Bytes since the wire started to break connections. */
  #droppingAfter: number | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  private constructor(source: Socket, target: Socket, wire: Wire, random: Random) {
    this.#source = source;
    this.#target = target;
    this.#wire = wire;
    this.#random = random;
    this.#unwatch = wire.watch(() => this.#wireChanged());
    source.on('data', (chunk: Buffer) => this.#hold(chunk));
    source.once('end', () => this.#hold(undefined));
    source.once('close', () => this.#hold(undefined));
    source.on('error', () => undefined);
    target.on('drain', () => this.#flush());
    target.once('close', () => this.#stop());
  }

  /** Exists as long as its sockets. */
  static lay(source: Socket, target: Socket, wire: Wire, random: Random): void {
    const pipe = new Pipe(source, target, wire, random);
    pipe.#wireChanged();
  }

  #wireChanged(): void {
    const { mode } = this.#wire;
    this.#droppingAfter = mode.kind === 'drop' ? mode.afterBytes : undefined;
    this.#flush();
  }

  #hold(chunk: Buffer | undefined): void {
    if (this.#isStopped) return;
    const { mode } = this.#wire;
    const delayMs = mode.kind === 'delay' ? this.#random() * mode.maxMs : 0;
    this.#lastDueMs = Math.max(this.#lastDueMs, performance.now() + delayMs);
    this.#held.push({ chunk, dueMs: this.#lastDueMs });
    this.#heldBytes += chunk?.length ?? 0;
    if (this.#heldBytes > HELD_BYTES) this.#source.pause();
    this.#flush();
  }

  #flush(): void {
    clearTimeout(this.#timer);
    while (this.#wire.mode.kind !== 'stall' && !this.#target.writableNeedDrain) {
      const [next] = this.#held;
      if (!next) break;
      const waitMs = next.dueMs - performance.now();
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.#flush(), waitMs);
        break;
      }
      this.#held.shift();
      this.#heldBytes -= next.chunk?.length ?? 0;
      this.#send(next.chunk);
    }
    if (this.#heldBytes <= HELD_BYTES) this.#source.resume();
  }

  #send(chunk: Buffer | undefined): void {
    if (!chunk) return void this.#target.end();
    if (this.#droppingAfter !== undefined && chunk.length > this.#droppingAfter) {
      this.#target.end(chunk.subarray(0, this.#droppingAfter));
      this.#source.destroy();
      return;
    }
    if (this.#droppingAfter !== undefined) this.#droppingAfter -= chunk.length;
    this.#target.write(chunk);
  }

  #stop(): void {
    this.#isStopped = true;
    this.#unwatch();
    clearTimeout(this.#timer);
    // The other end notices a closed connection only when the opposite wire transfers data.
    this.#held.length = 0;
    this.#heldBytes = 0;
    this.#source.resume();
  }
}
