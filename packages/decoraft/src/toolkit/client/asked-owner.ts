import {
  backoff,
  DecoraftError,
  getErrorMessageWithoutCode,
  Listeners,
  runOutsideHolders,
  runOutsideStream,
  sleep,
  type StopListening,
  withTimeout,
} from '../base/index.js';
import type { Route } from './connection/nodes.js';
import { OWNER_BACKOFF, type OwnerPorts, type ServerLocator } from './owners.js';
import { isTemporary } from './restorer.js';

/** A question may hang on a frozen node, so the next one starts after this time. A late answer still counts. */
const MAX_WAIT_MS = 1_000;
/** A question that follows the previous one after this time needs no backoff. */
const CALM_MS = 2_000;

const createLateError = (): DecoraftError => new DecoraftError('Unavailable', 'no answer yet');
const isPermanent = (thrown: unknown): boolean => thrown instanceof DecoraftError && !isTemporary(thrown);

/** Remembers the address that a function of the application has returned, until there is a reason to doubt it. */
export class AskedOwner implements ServerLocator {
  readonly #locate: () => Promise<string> | string;
  readonly #ports: OwnerPorts;
  readonly #listeners = new Listeners();
  #address: string | undefined;
  #isTrusted = false;
  /** The route of the calls since the last answer. After its loss, the address may lead to a restarted server. */
  #route: Route | undefined;
  #asking: Promise<DecoraftError | undefined> | undefined;
  /** Rejects with the first permanent error of the questions that are still open. */
  #failed: PromiseWithResolvers<never> | undefined;
  /** Questions are numbered, so that a late answer never replaces that of a later question. */
  #askedCount = 0;
  #answeredCount = 0;
  /** The number of questions before the last calm time. */
  #calmCount = 0;
  #askedMs = -Infinity;

  constructor(locate: () => Promise<string> | string, ports: OwnerPorts) {
    this.#locate = locate;
    this.#ports = ports;
  }

  get isDoubted(): boolean {
    return !this.#isTrusted || this.#route?.channel.isOpen === false;
  }

  getAddress(): string {
    if (this.#address !== undefined) return this.#address;
    throw new DecoraftError(
      'Unavailable',
      'the owner is not known yet; await a call before you read its address',
    );
  }

  watch(listener: () => void, { address, channel }: Route): StopListening {
    const stops = [this.#listeners.add(listener), channel.onSilence(() => this.doubt(address))];
    return () => stops.forEach((stop) => stop());
  }

  use(route: Route): void {
    this.#route = route;
  }

  doubt(address: string): void {
    if (address !== this.#address) return;
    this.#isTrusted = false;
    // A subscription makes no call, so its owner is located now. After a permanent error, the next call tries again.
    if (this.#listeners.size > 0) this.ask().catch(() => undefined);
  }

  ask(): Promise<DecoraftError | undefined> {
    // Calls share the question, so it must not end with the stream or the lock of the first.
    this.#asking ??= runOutsideHolders(() => runOutsideStream(() => this.#askOnce())).finally(
      () => (this.#asking = undefined),
    );
    return this.#asking;
  }

  async #askOnce(): Promise<DecoraftError | undefined> {
    const { clock, closed, random } = this.#ports;
    if (clock.monotonicMs() - this.#askedMs > CALM_MS) {
      this.#calmCount = this.#askedCount;
      this.#failed = undefined;
    }
    const repeats = this.#askedCount - this.#calmCount;
    if (repeats > 0) await sleep(clock, backoff(repeats - 1, OWNER_BACKOFF, random), closed);
    closed.throwIfAborted();
    this.#askedMs = clock.monotonicMs();
    const question = this.#receive(++this.#askedCount);
    // A slow function fails after its own wait has ended, so its permanent error ends a later wait.
    const failed = (this.#failed ??= Promise.withResolvers<never>());
    failed.promise.catch(() => undefined);
    question.catch((thrown: unknown) => isPermanent(thrown) && failed.reject(thrown));
    try {
      await withTimeout(
        clock,
        MAX_WAIT_MS,
        Promise.race([question, failed.promise]),
        createLateError,
        closed,
      );
      this.#failed = undefined;
      return undefined;
    } catch (thrown) {
      const { code, data } = DecoraftError.from(thrown);
      const message = `the function of cluster.node() has failed: ${getErrorMessageWithoutCode(thrown)}`;
      // The other details describe the call that the function has made, and not the one that waits.
      const error = new DecoraftError(code, message, {
        cause: thrown,
        ...(code === 'CommandRejected' && { data }),
      });
      if (isPermanent(thrown)) {
        this.#failed = undefined;
        throw error;
      }
      // While the function fails, the last owner is the best guess. Its server refuses the call if that is wrong.
      this.#isTrusted = this.#address !== undefined;
      return this.#isTrusted ? undefined : error;
    }
  }

  async #receive(question: number): Promise<void> {
    const address: unknown = await this.#locate();
    if (typeof address !== 'string' || address === '')
      throw new DecoraftError(
        'InvalidArgument',
        `it returned ${address === '' ? 'an empty string' : typeof address}; return a server's address`,
      );
    if (question < this.#answeredCount) return;
    const hasMoved = address !== this.#address;
    this.#answeredCount = question;
    this.#address = address;
    this.#isTrusted = true;
    if (hasMoved || !this.#route?.channel.isOpen) this.#route = undefined;
    if (!hasMoved) return;
    this.#ports.nodes.dialNow(address);
    this.#listeners.emit();
  }
}
