/** Lets the services of the application end before their server does, which still serves its groups meanwhile. */
import type { RequestFrame } from '../frames.js';
import { isOwnClient } from '../own-clients.js';

/** How long a shutdown waits for a client to send the rest of a body, or to read the end of a stream. */
export const LAST_BODY_MS = 250;

/** Counts work that a shutdown waits for. */
export class RunningWork {
  count = 0;
  #idle: PromiseWithResolvers<void> | undefined;

  /** Must follow each increment of {@link count}. */
  end(): void {
    this.count -= 1;
    if (this.count > 0 || !this.#idle) return;
    this.#idle.resolve();
    this.#idle = undefined;
  }

  async whenIdle(): Promise<void> {
    if (this.count > 0) await (this.#idle ??= Promise.withResolvers()).promise;
  }
}

/**
 * The new requests that the application's services accept. A shutdown passes these stages in order. `local methods`
 * are those that this process calls, for example in a job or in another method.
 */
const STAGES = ['everything', 'methods', 'local methods', 'nothing'] as const;
type Stage = (typeof STAGES)[number];

export class ServiceDrain {
  stage: Stage = 'everything';
  /** The running methods with a single result, by the place of their caller. They count after a cancellation too. */
  readonly local = new RunningWork();
  readonly remote = new RunningWork();

  get count(): number {
    return this.local.count + this.remote.count;
  }

  /** Returns the counter for the calls of a connection. */
  getWork(remoteAddress: string): RunningWork {
    return isOwnClient(remoteAddress) ? this.local : this.remote;
  }

  /** Never returns to an earlier stage. */
  acceptOnly(stage: Stage): void {
    if (STAGES.indexOf(stage) > STAGES.indexOf(this.stage)) this.stage = stage;
  }

  /** @param work The result of {@link getWork} for the connection. */
  accepts({ kind }: RequestFrame, work: RunningWork): boolean {
    if (kind !== 'call' && kind !== 'send') return this.stage === 'everything';
    return this.stage === 'local methods' ? work === this.local : this.stage !== 'nothing';
  }

  /** Refuses new calls, and resolves when the running methods have ended. */
  async finish(): Promise<void> {
    // A method may need another service of this server, so local calls are refused last.
    this.acceptOnly('local methods');
    if (this.remote.count > 0) await this.remote.whenIdle();
    this.acceptOnly('nothing');
    await this.local.whenIdle();
  }
}
