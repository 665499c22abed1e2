import { ANONYMOUS, type Principal, type Random, sleep } from '../toolkit/base/index.js';
import { type Cluster, connect, type ConnectOptions } from '../toolkit/client/index.js';
import { DEFAULT_GROUP } from '../toolkit/protocol/index.js';
import type { ConnectionLimits } from '../toolkit/rpc/index.js';
import type { HistoryRecorder } from './checkers/history.js';
import { ClientMonitor, isCertainlyNotDone, isExpected } from './client-monitor.js';
import type { Workload } from './options.js';
import { integerBetween, MachineClock, millisecondsBetween, type Randomness } from './scheduler.js';
import type { SimulatedProcess } from './simulated-process.js';
import { SpawnedProcess } from './spawned-process.js';
import type { World } from './world.js';

export interface ClientOptions {
  readonly world: World;
  readonly name: string;
  readonly principal: Principal | undefined;
  readonly randomness: Randomness;
  readonly history: HistoryRecorder;
  readonly workload: Workload;
  readonly lastRound: Workload | undefined;
  readonly thinkMs: number;
  readonly group?: string;
  readonly limits: Partial<ConnectionLimits>;
  /** Current addresses of the cluster. */
  readonly addresses: () => readonly string[];
}

const CLOCK_SKEW_MS = 60_000;
const RECONNECT_MS = 200;

/** A process that runs the user's workload repeatedly with a real client. */
export class SimulatedClient {
  readonly name: string;
  readonly monitor: ClientMonitor;
  readonly #options: ClientOptions;
  readonly #process: SimulatedProcess;
  readonly #random: Random;
  #rounds = 0;
  #spawned = 0;
  #phase: 'working' | 'stopping' | 'stopped' = 'working';
  #isPaused = false;
  #isIdle = false;

  constructor(options: ClientOptions) {
    const { name, randomness, world } = options;
    this.name = name;
    this.#options = options;
    this.#random = randomness.fork(`workload of ${name}`);
    const skewMs = integerBetween(randomness.fork(`clock of ${name}`), -CLOCK_SKEW_MS, CLOCK_SKEW_MS);
    this.#process = world.process({
      name,
      clock: new MachineClock(world.scheduler, skewMs),
      random: this.#random,
      onUncaught: (error) => world.fail(error),
    });
    this.monitor = new ClientMonitor(name, this.#process);
    world.network.switchOn(name);
  }

  /** Number of completed rounds. */
  get rounds(): number {
    return this.#rounds;
  }

  get isStopped(): boolean {
    return this.#phase === 'stopped';
  }

  /** Describes in one line what the client is doing and waiting for. */
  describe(): string {
    const waits = this.monitor.describe();
    return `${this.name} has ended ${this.#rounds} rounds, waits for ${waits || 'nothing'}`;
  }

  /** Addresses of the nodes that this client may reach. */
  get addresses(): readonly string[] {
    return this.#options.addresses();
  }

  start(): void {
    const { world } = this.#options;
    this.#process.schedule(0, 'start', () => {
      this.#work().then(
        () => void (this.#phase = 'stopped'),
        (error: unknown) => world.fail(error),
      );
    });
  }

  /** Whether the client is paused and has completed its round. */
  get isIdle(): boolean {
    return this.#isIdle || this.#phase === 'stopped';
  }

  /** Starts no round until {@link resume}. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
  }

  /** Starts no further round. */
  stop(): void {
    if (this.#phase === 'working') this.#phase = 'stopping';
  }

  async #work(): Promise<void> {
    const client = await this.#connect(this.#process, { interceptors: [this.monitor.interceptor] });
    if (client) this.monitor.connected(client);
    while (this.#phase === 'working') {
      this.#isIdle = this.#isPaused;
      if (client && !this.#isIdle) await this.#round(client, this.#options.workload);
      await sleep(this.#process.clock, millisecondsBetween(this.#random, 0, 2 * this.#options.thinkMs));
    }
    const { lastRound } = this.#options;
    if (client && lastRound) await this.#round(client, lastRound);
    await client?.close();
  }

  #spawn(main: (client: Cluster) => unknown, options: ConnectOptions = {}): { kill(): void } {
    const { principal, randomness, world } = this.#options;
    const name = `${this.name}.${++this.#spawned}`;
    const random = randomness.fork(`workload of ${name}`);
    const spawned = new SpawnedProcess({
      world,
      name,
      parent: this.name,
      random,
      skewMs: integerBetween(random, -CLOCK_SKEW_MS, CLOCK_SKEW_MS),
      authenticates: principal !== undefined,
      main: (process) => this.#connect(process, options).then((client) => client && main(client)),
    });
    spawned.start();
    return { kill: () => spawned.decommission() };
  }

  async #connect(process: SimulatedProcess, options: ConnectOptions): Promise<Cluster | undefined> {
    const { addresses, group = DEFAULT_GROUP, limits, name, principal, randomness, world } = this.#options;
    const token = principal && JSON.stringify(principal);
    const random = randomness.fork(`connection of ${process.name}`);
    const transport = world.network.dialer(name, process);
    const { clock } = process;
    while (this.#phase === 'working' || process !== this.#process) {
      try {
        return await connect(addresses(), { clock, group, random, transport, limits, token, ...options });
      } catch (error) {
        rethrowUnexpected(error);
        await sleep(clock, RECONNECT_MS);
      }
    }
    return undefined;
  }

  async #round(client: Cluster, workload: Workload): Promise<void> {
    const { name, principal = ANONYMOUS } = this.#options;
    try {
      await workload({
        client,
        name,
        principal,
        round: this.#rounds,
        random: this.#random,
        record: (input, call) => this.#record(input, call),
        spawn: (main, options) => this.#spawn(main, options),
        sleep: (durationMs) => sleep(this.#process.clock, durationMs),
      });
    } catch (error) {
      rethrowUnexpected(error);
    }
    this.#rounds += 1;
  }

  async #record<Output>(input: unknown, call: () => Promise<Output>): Promise<Output | undefined> {
    const operation = this.#options.history.invoke(this.name, input);
    try {
      const output = await call();
      operation.returned(output);
      return output;
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      if (isCertainlyNotDone(error)) operation.failed(reason);
      else operation.unknown(reason);
      rethrowUnexpected(error);
      return undefined;
    }
  }
}

function rethrowUnexpected(error: unknown): void {
  if (!isExpected(error)) throw error;
}
