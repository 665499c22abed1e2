import { DecoraftError, hasCode, type NextStep, sleep } from '../toolkit/base/index.js';
import {
  type Cluster,
  type Interceptor,
  MachineClient,
  type SubscriptionState,
  type Unsubscribe,
} from '../toolkit/client/index.js';
import {
  cmd,
  defineOperations,
  event,
  getRunning,
  type InstanceChange,
  StateMachine,
  sub,
} from '../toolkit/state-machine/index.js';
import type { SimulatedProcess } from './simulated-process.js';

/** The name under which every simulated node registers it, in addition to the user's machines. */
export const PROBE = 'simulation-probe';

/**
 * Lets the simulator send a command and receive an event through any client at any time, whatever the user's
 * machines can do.
 */
export class ProgressProbe extends StateMachine {
  static override readonly roles = ['*'];

  @sub onSent = event<(client: string) => number>();

  /** Returns the index of its entry in the log, which is lower than `context.index`. */
  @cmd report(client: string, number: number): number {
    this.onSent(client).notify(number);
    return (getRunning(this, 'context') as InstanceChange).command.index;
  }
}

defineOperations(
  ProgressProbe,
  `
machine ProgressProbe
sub onSent(client: string): number
cmd report(client: string, number: number): number
`,
);

export class ProgressProbeClient extends MachineClient {
  constructor(cluster: Cluster) {
    super(cluster, PROBE);
  }

  report(client: string, number: number): Promise<number> {
    return this.command('report', [client, number]);
  }

  onSent(client: string, listener: (number: number) => void): Promise<Unsubscribe> {
    return this.subscribe<number>('onSent', [client], listener) as Promise<Unsubscribe>;
  }
}

/** Errors that guarantee that the call was not applied. The checkers rely on it. */
const NOT_DONE: ReadonlySet<NextStep> = new Set(['ask another node', 'try later']);
const UNCERTAIN: ReadonlySet<NextStep> = new Set(['may have happened', 'start over']);

/**
 * Whether a cluster under faults may return this error. Any other error is a bug in Decoraft or the workload.
 */
export function isExpected(error: unknown): error is DecoraftError {
  return isCertainlyNotDone(error) || (error instanceof DecoraftError && UNCERTAIN.has(error.nextStep));
}

export function isCertainlyNotDone(error: unknown): boolean {
  return error instanceof DecoraftError && (NOT_DONE.has(error.nextStep) || error.code === 'NoSpace');
}

const RETRY_MS = 50;

interface PendingCall {
  readonly name: string;
  readonly sinceMs: number;
}

/**
 * Monitors the connection of one client: its calls and subscriptions, and whether new commands and events get
 * through.
 */
export class ClientMonitor {
  readonly #name: string;
  readonly #process: SimulatedProcess;
  readonly #pending = new Set<PendingCall>();
  readonly #subscriptions = new Map<SubscriptionState, string>();
  #calls = 0;
  #client: Cluster | undefined;
  #listening: Unsubscribe | undefined;
  /** Numbers of the latest probe that was started, that committed, and whose event arrived. */
  #begun = 0;
  #committed = 0;
  #received = 0;
  #committedIndex = 0;
  /** Why the cluster ended this client's session. The client then no longer waits for anything. */
  #sessionEnded: DecoraftError | undefined;

  constructor(name: string, process: SimulatedProcess) {
    this.#name = name;
    this.#process = process;
  }

  /** Number of calls to machines and services made by the workload. */
  get calls(): number {
    return this.#calls;
  }

  /** Log index of the latest committed probe. */
  get committedIndex(): number {
    return this.#committedIndex;
  }

  get hasCommitted(): boolean {
    return this.#committed === this.#begun || this.#sessionEnded !== undefined;
  }

  get hasReceived(): boolean {
    if (this.#received === this.#begun || this.#sessionEnded) return true;
    return this.hasCommitted && this.#listening?.status.kind === 'ended';
  }

  /** Whether a leader serves all active subscriptions of the workload. */
  get hasLiveSubscriptions(): boolean {
    return this.#waitingSubscriptions.length === 0;
  }

  /** Pass this to `connect`. */
  readonly interceptor: Interceptor = (next) => async (request) => {
    if (request.target === PROBE) return next(request);
    this.#calls += 1;
    const call = { name: `${request.target}.${request.method}`, sinceMs: this.#process.clock.monotonicMs() };
    this.#pending.add(call);
    try {
      return await next(request);
    } finally {
      this.#pending.delete(call);
    }
  };

  connected(client: Cluster): void {
    this.#client = client;
    const subscribe = client.subscribe.bind(client);
    const listen = client.listen.bind(client);
    client.subscribe = (call, options) => {
      const subscription = subscribe(call, options);
      this.#follow(subscription, `${call.machine}.${call.name}`);
      return subscription;
    };
    client.listen = async (call, options, listener) => {
      const subscription = await listen(call, options, listener);
      this.#follow(subscription, `${call.machine}.${call.name}`);
      return subscription;
    };
  }

  /** Sends a new command through the client's own session, and waits for its event. */
  probe(): void {
    const number = ++this.#begun;
    this.#sessionEnded = undefined;
    this.#process.schedule(0, 'probe', () => void this.#probe(number));
  }

  /** Lists the progress that the client is waiting for; empty if there is none. */
  describe(): string {
    const nowMs = this.#process.clock.monotonicMs();
    const waits = [
      ...(this.#client ? [] : ['a node that accepts its connection']),
      ...(this.hasCommitted ? [] : ['a new command to commit']),
      ...(this.hasReceived ? [] : ['a new event']),
      ...Array.from(this.#pending, ({ name, sinceMs }) => `${name} for ${Math.round(nowMs - sinceMs)} ms`),
      ...this.#waitingSubscriptions.map((name) => `a leader that serves its subscription ${name}`),
    ];
    return waits.join(', ');
  }

  get #waitingSubscriptions(): readonly string[] {
    return Array.from(this.#subscriptions).flatMap(([{ status }, name]) =>
      status.kind === 'resuming' ? [name] : [],
    );
  }

  #follow(subscription: SubscriptionState, name: string): void {
    if (name.startsWith(`${PROBE}.`)) return;
    this.#subscriptions.set(subscription, name);
    subscription.onStatusChanged(({ kind }) => {
      if (kind === 'ended') this.#subscriptions.delete(subscription);
    });
  }

  async #probe(number: number): Promise<void> {
    while (this.#begun === number && this.#committed < number) {
      try {
        if (this.#client) await this.#send(new ProgressProbeClient(this.#client), number);
      } catch (error) {
        // A client whose only node was removed closes with its probe still pending.
        if (hasCode(error, 'Cancelled')) return;
        if (!isExpected(error)) throw error;
        if (error.code === 'SessionExpired') {
          this.#sessionEnded = error;
          return;
        }
      }
      if (this.#committed < number) await sleep(this.#process.clock, RETRY_MS);
    }
  }

  async #send(probe: ProgressProbeClient, number: number): Promise<void> {
    if (!this.#listening || this.#listening.status.kind === 'ended') {
      this.#listening = await probe.onSent(this.#name, (received) => void (this.#received = received));
      // The event of the latest probe may have fallen into the gap.
      this.#listening.onGap(() => probe.report(this.#name, this.#begun).catch(() => undefined));
    }
    this.#committedIndex = await probe.report(this.#name, number);
    this.#committed = number;
  }
}
