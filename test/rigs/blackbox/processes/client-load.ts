import { setTimeout as pause } from 'node:timers/promises';
import { type Random, unreachable } from 'decoraft/internal/base';
import type { HistoryRecorder } from 'decoraft/internal/testing';
import { type Cluster, DecoraftError } from 'decoraft/client';
import { JournalClient } from './generated/journal.client.js';
import type { Written } from './journal.machine.js';
import { JOURNAL } from './names.js';
import { type Answer, type Call, type CommandCall, commandName, LEVELS } from './calls.js';
import { getErrorCode, Listener } from './listener.js';

/** Number of commands that a client occasionally sends concurrently. */
const BURST = 8;
const BURSTS = 0.05;
const THINKING_MS = 250;
const MIN_TIMEOUT_MS = 1_000;
const MAX_TIMEOUT_MS = 8_000;
const MIN_LISTENING_MS = 1_000;
const MAX_LISTENING_MS = 40_000;
/** Probability that a read uses the token of another client. */
const TOKENS = 0.3;
/** Delay before a client subscribes again. */
const RETURNING_MS = 500;
/** A consumer that is occasionally slow. */
const DIGESTING = 0.02;
const DIGESTING_MS = 500;
const POLL_MS = 50;

export interface ClientLoadOptions {
  readonly name: string;
  readonly cluster: Cluster;
  readonly recorder: HistoryRecorder<Call, Answer>;
  readonly keys: readonly [string, ...string[]];
  readonly random: Random;
  /** Latest tokens of all clients by name, for use by other clients. */
  readonly tokens: Map<string, SeenToken>;
}

/** A token, and the minimum index that it represents. */
export interface SeenToken {
  readonly token: string;
  readonly index: number;
}

/**
 * A client with two sequences of commands, one of reads, and one subscription after another, all concurrent.
 * Unexpected outcomes end the process.
 */
export class ClientLoad {
  readonly #options: ClientLoadOptions;
  readonly #journal: JournalClient;
  /** Latest texts seen by this client, used as the expected values of compare-and-set. */
  readonly #texts = new Map<string, string>();
  #issued = 0;
  #subscriptions = 0;
  #listener: Listener | undefined;
  #isFinishing = false;
  #lanes: Promise<unknown> = Promise.resolve();

  constructor(options: ClientLoadOptions) {
    this.#options = options;
    this.#journal = new JournalClient(options.cluster, JOURNAL);
  }

  start(): void {
    this.#lanes = Promise.all([
      this.#lane(() => this.#commands()),
      this.#lane(() => this.#commands()),
      this.#lane(() => this.#read()),
      this.#listening(),
    ]);
  }

  /** Stops new calls. Resolves when only the subscription is active. */
  async finish(): Promise<void> {
    this.#isFinishing = true;
    await this.#lanes;
  }

  /**
   * Sends one more command.
   *
   * @returns A description of the failure; nothing if the command succeeded.
   */
  async settle(timeoutMs: number): Promise<string | undefined> {
    const began = performance.now();
    const code = await this.#command({ ...this.#next(), kind: 'increment', amount: 1 }, timeoutMs);
    if (code === undefined) return undefined;
    const tookMs = Math.round(performance.now() - began);
    return `${this.#options.name} received no reply after all faults ended: ${code} after ${tookMs} ms`;
  }

  /** Resolves when the subscription has received all changes, has ended, or the time limit passes. */
  async drain(versions: Readonly<Record<string, number>>, timeoutMs: number): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    const listener = this.#listener;
    if (!listener) return;
    const hasReceived = (): boolean => listener.isEnded || listener.received >= (versions[listener.key] ?? 0);
    while (!hasReceived() && performance.now() < deadline) await pause(POLL_MS);
  }

  async #lane(round: () => Promise<void>): Promise<void> {
    while (!this.#isFinishing) {
      await round();
      await pause(this.#options.random() * THINKING_MS);
    }
  }

  async #commands(): Promise<void> {
    const count = this.#options.random() < BURSTS ? BURST : 1;
    await Promise.all(Array.from({ length: count }, () => this.#command(this.#draw(), this.#timeoutMs())));
  }

  #draw(): CommandCall {
    const next = this.#next();
    const kind = this.#options.random();
    if (kind < 0.5) return { ...next, kind: 'increment', amount: 1 + Math.floor(this.#options.random() * 9) };
    const text = commandName(this.#options.name, next.number);
    if (kind < 0.7) return { ...next, kind: 'set', text };
    return { ...next, kind: 'compare-and-set', expected: this.#texts.get(next.key) ?? '', text };
  }

  #next(): { readonly number: number; readonly key: string } {
    return { number: ++this.#issued, key: this.#pick(this.#options.keys) };
  }

  /** @returns The error code; nothing if the call succeeded. */
  async #command(call: CommandCall, timeoutMs: number): Promise<string | undefined> {
    const { cluster, name, recorder, tokens } = this.#options;
    const open = recorder.invoke(name, call);
    try {
      const written = await this.#send(this.#journal.with({ timeoutMs }), call);
      open.returned(written);
      this.#texts.set(call.key, written.text);
      tokens.set(name, { token: cluster.readToken(), index: written.index });
      return undefined;
    } catch (thrown) {
      if (!(thrown instanceof DecoraftError)) throw thrown;
      if (mayHaveHappened(thrown)) open.unknown(thrown.code);
      else open.failed(thrown.code);
      return thrown.code;
    }
  }

  #send(journal: JournalClient, call: CommandCall): Promise<Written> {
    const sender = { client: this.#options.name, number: call.number };
    switch (call.kind) {
      case 'increment':
        return journal.increment(sender, call.key, call.amount);
      case 'set':
        return journal.set(sender, call.key, call.text);
      case 'compare-and-set':
        return journal.compareAndSet(sender, call.key, call.expected, call.text);
      default:
        return unreachable(call);
    }
  }

  async #read(): Promise<void> {
    const { name, random, recorder, tokens } = this.#options;
    const key = this.#pick(this.#options.keys);
    const level = this.#pick(LEVELS);
    const seen =
      level !== 'local' && random() < TOKENS
        ? [...tokens.values()][Math.floor(random() * tokens.size)]
        : undefined;
    const open = recorder.invoke(name, { kind: 'read', key, level, min: seen?.index ?? 0 });
    const options = { timeoutMs: this.#timeoutMs(), consistency: level };
    const journal = this.#journal.with(seen ? { ...options, readToken: seen.token } : options);
    try {
      const found = await journal.read(key);
      open.returned(found);
      if (level !== 'local') this.#texts.set(key, found.text);
    } catch (thrown) {
      open.failed(getErrorCode(thrown));
    }
  }

  /** Subscribes repeatedly and keeps the last subscription. */
  async #listening(): Promise<void> {
    const { keys, name, random, recorder } = this.#options;
    while (!this.#isFinishing) {
      const subscription = `${name}/${++this.#subscriptions}`;
      const digest = async (): Promise<void> => {
        if (random() < DIGESTING) await pause(random() * DIGESTING_MS);
      };
      const journal = this.#journal;
      const key = this.#pick(keys);
      const listener = new Listener({ journal, recorder, client: name, key, subscription, digest });
      this.#listener = listener;
      await listener.begin(random() < 0.5 ? 'callback' : 'loop');
      const untilMs = performance.now() + MIN_LISTENING_MS + random() * MAX_LISTENING_MS;
      while (!this.#isFinishing && !listener.isEnded && performance.now() < untilMs) await pause(POLL_MS);
      if (!this.#isFinishing) await listener.end();
      await pause(random() * RETURNING_MS);
    }
  }

  #timeoutMs(): number {
    return MIN_TIMEOUT_MS + this.#options.random() * (MAX_TIMEOUT_MS - MIN_TIMEOUT_MS);
  }

  #pick<Value>(values: readonly [Value, ...Value[]]): Value {
    return values[Math.floor(this.#options.random() * values.length)] ?? values[0];
  }
}

/**
 * A retry may find that the session has expired. The error then says whether the first attempt may have been
 * applied.
 */
function mayHaveHappened({ code, data }: DecoraftError): boolean {
  if (code === 'Indeterminate') return true;
  if (code !== 'SessionExpired') return false;
  return (
    !(typeof data === 'object' && data !== null && 'mayHaveHappened' in data) ||
    data.mayHaveHappened !== false
  );
}
