/** A process that a workload has started. Once it listens, it is a server on a computer of its own. */
import { DecoraftError, type Random } from '../toolkit/base/index.js';
import { formatAddress, type Listener, parseAddress } from '../toolkit/rpc/index.js';
import type { RpcServerOptions, SimulatedHost } from '../toolkit/rpc/server/index.js';
import { isWildcard } from '../toolkit/server/index.js';
import { isExpected } from './client-monitor.js';
import { RESTART_MS } from './cluster.js';
import { MachineClock, millisecondsBetween } from './scheduler.js';
import { type Death, JSON_TOKENS } from './simulated-node.js';
import type { SimulatedProcess } from './simulated-process.js';
import type { SimulatedServer, World } from './world.js';

export interface SpawnOptions {
  readonly world: World;
  readonly name: string;
  /** The computer of the client that has started it. */
  readonly parent: string;
  readonly random: Random;
  readonly skewMs: number;
  /** Whether callers have tokens: their principals as JSON. */
  readonly authenticates: boolean;
  /** The whole program. Called again for each restart. */
  readonly main: (process: SimulatedProcess) => Promise<unknown>;
}

export class SpawnedProcess implements SimulatedHost, SimulatedServer {
  readonly id: string;
  readonly clock: MachineClock;
  readonly #options: SpawnOptions;
  #process: SimulatedProcess | undefined;
  /** The last port that this process has received in place of 0. */
  #lastPort = 0;
  #isGone = false;

  constructor(options: SpawnOptions) {
    this.id = options.name;
    this.clock = new MachineClock(options.world.scheduler, options.skewMs);
    this.#options = options;
  }

  get process(): SimulatedProcess | undefined {
    return this.#process;
  }

  get #isServer(): boolean {
    return this.#options.world.servers.has(this);
  }

  /** Starts a process with a fresh memory, unless one is running. */
  start(): void {
    if (this.#process || this.#isGone) return;
    const { main, name, random, world } = this.#options;
    const onUncaught = (error: unknown): void => world.fail(error);
    const process = world.process({ name, clock: this.clock, random, onUncaught, host: this });
    this.#process = process;
    this.#lastPort = 0;
    if (this.#isServer) world.network.moveProcess(process, name);
    process.schedule(
      0,
      'start',
      () => void main(process).catch((error: unknown) => this.#handleFailure(error)),
    );
  }

  /** Ends the process without any cleanup. */
  kill(death: Death): void {
    const { name, parent, world } = this.#options;
    const process = this.#process;
    if (!process) return;
    this.#process = undefined;
    process.kill();
    world.network.ended(process, this.#isServer ? name : parent, death);
  }

  /** Ends the process, and prevents every restart. */
  decommission(): void {
    this.kill('killed');
    this.#isGone = true;
    this.#options.world.servers.delete(this);
  }

  getServerOptions(): Partial<RpcServerOptions> {
    const { authenticates, name, world } = this.#options;
    const process = this.#process!;
    return {
      clock: process.clock,
      listener: this.#createListener(process),
      logger: world.logger(name),
      variables: {},
      // TLS and signatures are not simulated.
      secret: undefined,
      tls: undefined,
      auth: authenticates ? JSON_TOKENS : undefined,
      ...(!authenticates && { visitors: undefined }),
    };
  }

  #createListener(process: SimulatedProcess): Listener {
    const { name, world } = this.#options;
    return {
      listen: async (given, accept, limits) => {
        const { host, port } = parseAddress(given);
        const address = formatAddress({
          host: isWildcard(given) ? name : host,
          port: port || ++this.#lastPort,
        });
        world.servers.add(this);
        world.network.moveProcess(process, name);
        const bound = await world.network
          .listener(process)
          .listen(address, accept, limits)
          .catch(() => {
            // A restart would fail again, so this error must end the simulation.
            throw new DecoraftError(
              'InvalidArgument',
              `another simulated server listens on ${address}; omit the option listen`,
            );
          });
        world.network.switchOn(name, address);
        return bound;
      },
    };
  }

  /**
   * A real process would exit if a fault had made its start fail, and its supervisor would restart it. That also
   * applies before it listens: a server may first open its ring, for example.
   */
  #handleFailure(error: unknown): void {
    const { random, world } = this.#options;
    if (!isExpected(error)) return world.fail(error);
    this.kill('killed');
    world.after(millisecondsBetween(random, ...RESTART_MS), 'restart', () => this.start());
  }
}
