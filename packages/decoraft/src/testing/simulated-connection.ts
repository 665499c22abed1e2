import { concatBytes, type Random } from '../toolkit/base/index.js';
import { type AcceptedConnection, type ConnectionEvents, splitFrames } from '../toolkit/rpc/index.js';
import type { Links, Storm } from './network.js';
import { millisecondsBetween, type Scheduler } from './scheduler.js';
import type { SimulatedProcess } from './simulated-process.js';

type Item =
  | { readonly kind: 'message'; readonly bytes: Uint8Array }
  | { readonly kind: 'close'; readonly end: ConnectionEnd };

export interface PipeOptions {
  readonly from: SimulatedConnection;
  readonly to: SimulatedConnection;
  readonly links: Links;
  readonly scheduler: Scheduler;
  /** For message storms. */
  readonly random: Random;
  /** Whether the machine is up, and can respond with a reset. */
  readonly isUp: (machine: string) => boolean;
  readonly closeTimeoutMs: number;
  /** Called with every message before it is disturbed or delivered. */
  readonly sent: (machine: string, bytes: Uint8Array) => void;
  readonly count: (kind: 'dropped' | 'duplicated' | 'reordered') => void;
}

/** Maximum time until TCP retransmits after a link is repaired. */
const RETRANSMIT_MS = 200;

/**
 * One direction of a connection. Like TCP, it is ordered and lossless: messages wait while the link is cut.
 * Only Raft's one-way messages may be dropped, duplicated or reordered. Raft must tolerate that, and a
 * healthy connection would never test it.
 */
export class Pipe {
  readonly #options: PipeOptions;
  #waiting: Item[] = [];
  #lastArrivalMs = 0;

  constructor(options: PipeOptions) {
    this.#options = options;
  }

  message(bytes: Uint8Array): void {
    this.#options.sent(this.#options.from.machine, bytes);
    const { activeStorm } = this.#options.links;
    if (activeStorm && this.#waiting.length === 0) this.#sendThroughStorm(bytes, activeStorm);
    else this.#enqueue({ kind: 'message', bytes });
  }

  close(end: ConnectionEnd): void {
    this.#enqueue({ kind: 'close', end });
  }

  /** Round-trip time; the close timeout while either direction is cut. */
  roundTripMs(): number {
    const { closeTimeoutMs, from, links, to } = this.#options;
    if (this.#isCut() || links.isCut(to.machine, from.machine)) return closeTimeoutMs;
    return links.latencyMs(from.machine, to.machine) + links.latencyMs(to.machine, from.machine);
  }

  /** Sends the waiting messages if this link works again. */
  healed(): void {
    if (this.#waiting.length === 0 || this.#isCut()) return;
    const { random } = this.#options;
    const waiting = this.#waiting;
    this.#waiting = [];
    const { nowMs } = this.#options.scheduler;
    this.#lastArrivalMs = Math.max(
      this.#lastArrivalMs,
      nowMs + millisecondsBetween(random, 0, RETRANSMIT_MS),
    );
    for (const item of waiting) this.#transmit(item);
  }

  #isCut(): boolean {
    const { from, links, to } = this.#options;
    return links.isCut(from.machine, to.machine);
  }

  #enqueue(item: Item): void {
    if (this.#waiting.length > 0 || this.#isCut()) this.#waiting.push(item);
    else this.#transmit(item);
  }

  /** Delivers in order: never before an earlier message. */
  #transmit(item: Item): void {
    const { from, links, scheduler, to } = this.#options;
    const { nowMs } = scheduler;
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, nowMs + links.latencyMs(from.machine, to.machine));
    this.#arrive(item, this.#lastArrivalMs - nowMs);
  }

  #arrive(item: Item, delayMs: number): void {
    const { from, to } = this.#options;
    if (to.isGone) {
      if (item.kind === 'message') this.#resetSender(item.bytes.length, delayMs);
      return;
    }
    if (item.kind === 'close') {
      to.process.schedule(delayMs, 'closed', () => to.ended(item.end));
      return;
    }
    const { bytes } = item;
    const receive = (): void => {
      from.onBytesDelivered(bytes.length);
      to.receive(bytes);
    };
    to.process.schedule(delayMs, 'message', receive, bytes);
  }

  /** A machine that is up resets an unknown connection; a machine that is down does not respond. */
  #resetSender(bytes: number, delayMs: number): void {
    const { from, isUp, links, to } = this.#options;
    from.onBytesDelivered(bytes);
    if (from.isGone || !isUp(to.machine) || links.isCut(to.machine, from.machine)) return;
    const backMs = links.latencyMs(to.machine, from.machine);
    from.process.schedule(delayMs + backMs, 'reset', () =>
      from.ended({ code: ABNORMAL_CLOSURE, reason: '' }),
    );
  }

  #sendThroughStorm(message: Uint8Array, storm: Storm): void {
    const ordered: Uint8Array[] = [];
    for (const { bytes, kind } of splitFrames(message)) {
      if (kind === 'send') this.#disturb(bytes, storm);
      else ordered.push(bytes);
    }
    if (ordered.length > 0) this.#enqueue({ kind: 'message', bytes: concatBytes(ordered) });
  }

  #disturb(bytes: Uint8Array, storm: Storm): void {
    const { count, from, links, random, to } = this.#options;
    if (random() < storm.drop) {
      count('dropped');
      from.onBytesDelivered(bytes.length);
      return;
    }
    if (random() < storm.duplicate) {
      count('duplicated');
      from.bufferedBytes += bytes.length;
      this.#deliverOutOfOrder(bytes, storm);
    }
    if (random() < storm.reorder && !links.isCut(from.machine, to.machine)) {
      count('reordered');
      this.#deliverOutOfOrder(bytes, storm);
    } else {
      this.#enqueue({ kind: 'message', bytes: bytes.slice() });
    }
  }

  /** Delivers a message out of order; drops it if the link is cut. */
  #deliverOutOfOrder(bytes: Uint8Array, storm: Storm): void {
    const { from, links, random, to } = this.#options;
    if (links.isCut(from.machine, to.machine)) return from.onBytesDelivered(bytes.length);
    const lateMs = millisecondsBetween(random, 0, storm.delayMs);
    this.#arrive(
      { kind: 'message', bytes: bytes.slice() },
      links.latencyMs(from.machine, to.machine) + lateMs,
    );
  }
}

export const ABNORMAL_CLOSURE = 1_006;
/** WebSocket close code for a message above the size limit. */
const TOO_LARGE = 1_009;

/** Reports `drained` after this many bytes have been sent, like real sockets do. */
const DRAIN_BYTES = 65_536;

export interface ConnectionEnd {
  readonly code: number;
  readonly reason: string;
}

export interface ConnectionOptions {
  /** The machine at this end. */
  readonly machine: string;
  readonly process: SimulatedProcess;
  readonly remoteAddress: string;
  /** Maximum time until closing is confirmed. */
  readonly closeTimeoutMs: number;
  /** Larger messages close the connection, like with real WebSockets. */
  readonly maxMessageBytes: number;
  /** Called once when this end is closed or its process has died. */
  readonly onGone: () => void;
}

/** One end of a simulated connection. Buffers incoming messages while its owner is paused. */
export class SimulatedConnection implements AcceptedConnection {
  /** Changes if its process becomes a server. */
  machine: string;
  readonly process: SimulatedProcess;
  readonly remoteAddress: string;
  /** Bytes sent, but not yet received by the other machine. */
  bufferedBytes = 0;
  /** Set before anything is sent. */
  pipe: Pipe | undefined;
  events: ConnectionEvents | undefined;
  readonly #options: ConnectionOptions;
  readonly #inbox: Uint8Array[] = [];
  #isPaused = false;
  #wantsDrained = false;
  #isClosing = false;
  #end: ConnectionEnd | undefined;
  #isGone = false;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.machine = options.machine;
    this.process = options.process;
    this.remoteAddress = options.remoteAddress;
  }

  /**
   * Whether this end is closed or its process has died. Messages to it are answered with a reset, if at all.
   */
  get isGone(): boolean {
    return this.#isGone;
  }

  send(message: Uint8Array): void {
    if (this.#isClosing || this.#isGone) return;
    this.bufferedBytes += message.length;
    if (this.bufferedBytes > DRAIN_BYTES) this.#wantsDrained = true;
    this.pipe?.message(message);
  }

  close(code: number, reason: string): void {
    if (this.#isClosing || this.#isGone) return;
    this.#isClosing = true;
    this.#inbox.length = 0;
    this.pipe?.close({ code, reason });
    const delayMs = this.pipe?.roundTripMs() ?? this.#options.closeTimeoutMs;
    this.process.schedule(delayMs, 'closed', () => this.#finish({ code, reason }));
  }

  /** The same as {@link close}: here, unsent data takes no memory that should be freed earlier. */
  abort(): void {
    this.close(ABNORMAL_CLOSURE, '');
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.process.schedule(0, 'resume', () => this.#read());
  }

  /** Receives a message from the network. */
  receive(message: Uint8Array): void {
    if (this.#isClosing || this.#isGone) return;
    if (message.length > this.#options.maxMessageBytes)
      return this.close(TOO_LARGE, 'the message is too large');
    this.#inbox.push(message);
    this.#read();
  }

  /** Handles a close or reset from the other side, even while paused. */
  ended(end: ConnectionEnd): void {
    if (this.#isGone) return;
    this.#isPaused = false;
    this.#end = end;
    this.#read();
  }

  /** Accounts for bytes that reached the other side, or were lost for good. */
  onBytesDelivered(bytes: number): void {
    this.bufferedBytes -= bytes;
    if (!this.#wantsDrained) return;
    if (this.bufferedBytes === 0) this.#wantsDrained = false;
    if (!this.#isGone) this.process.schedule(0, 'drained', () => this.events?.drained());
  }

  /** The process at this end died. */
  vanish(): void {
    if (this.#isGone) return;
    this.#isGone = true;
    this.#inbox.length = 0;
    this.#options.onGone();
  }

  #read(): void {
    for (let message = this.#next(); message; message = this.#next()) this.events?.message(message);
    if (this.#end && this.#inbox.length === 0) this.#finish(this.#end);
  }

  #next(): Uint8Array | undefined {
    return this.#isPaused ? undefined : this.#inbox.shift();
  }

  #finish({ code, reason }: ConnectionEnd): void {
    if (this.#isGone) return;
    this.vanish();
    this.events?.closed(code, reason);
  }
}
