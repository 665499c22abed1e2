import {
  afterEventLoopTurn,
  DecoraftError,
  hasCode,
  type Logger,
  type Principal,
  type Random,
  type Sandbox,
  stableHash,
  type Timer,
} from '../toolkit/base/index.js';
import { type Cluster, connect } from '../toolkit/client/index.js';
import { type HostSettings, REPAIR_MESSAGES } from '../toolkit/host/index.js';
import type { HttpApi } from '../features/http/index.js';
import { assembleNode, type DecoraftNode, type NodeDescription } from '../node/index.js';
import { DEFAULT_GROUP } from '../toolkit/protocol/index.js';
import { defaultLimits, type RpcLimits, type Service } from '../toolkit/rpc/index.js';
import type { Authenticate, SecurityOptions } from '../toolkit/rpc/server/index.js';
import { isEmptyLog, type JoinOptions, type RaftService } from '../toolkit/server/index.js';
import type { StateMachine } from '../toolkit/state-machine/index.js';
import { durableReplicaStore, durableStorage } from '../toolkit/storage/index.js';
import { PROBE, ProgressProbe } from './client-monitor.js';
import { NodeDisk } from './node-disk.js';
import type { AccessOptions, Machines, SimulationOptions } from './options.js';
import { integerBetween, MachineClock, type Randomness } from './scheduler.js';
import type { SimulatedProcess } from './simulated-process.js';
import type { World } from './world.js';

/** No call may notice the cache, so the processes of a node take turns with these values of `cacheBytes`. */
const CACHE_SIZES = [0, 2 ** 23, 12_000];
/** Maximum clock difference from world time. */
const CLOCK_SKEW_MS = 2_000;
/** Small, so that every run uses many segments. */
const SEGMENT_BYTES = 65_536;
const DIRECTORY = '/data';
const PLACED_DIRECTORY = '/placed';
/** The group of the user's machines with the option `placed`. */
export const PLACED_GROUP = 'placed';
/** Shorter than many faults, so that nodes return after they were replaced. */
const REPLACE_AFTER_MS = 2_000;
/** After this time, an operator fixes the disk of a node that has found no snapshot to copy. */
const REPAIR_MS = 3_000;
/** Term in which a cluster is created. No node votes or acknowledges anything in it. */
const FIRST_TERM = 1;

export type Death = 'killed' | 'power-cut';

interface Placement {
  /** The group of the machines: `main` or {@link PLACED_GROUP}. */
  readonly root: string;
  /** Called before the node deletes the log of a member. */
  readonly onDeleting?: (group: string, id: string) => void;
}

export interface NodeOptions {
  readonly world: World;
  readonly id: string;
  readonly address: string;
  readonly peers: Readonly<Record<string, string>>;
  /** Joins an existing cluster instead of creating one. */
  readonly join?: JoinOptions & { readonly seeds: readonly string[] };
  /** Returns the machines that the cluster is meant to run. */
  readonly getBuild: () => Machines;
  readonly services?: SimulationOptions['services'];
  readonly membership: boolean;
  readonly placement?: Placement | undefined;
  readonly description?: Pick<NodeDescription, 'backup' | 'groupLimits'> | undefined;
  /** Called at each start of a replica. By default, calls only have a limit for their stack. */
  readonly openSandbox?: ((node: SimulatedNode, group: string) => Sandbox) | undefined;
  /** Called in each new process, with a function that connects it to its own node. Needs `access`. */
  readonly createIsRevoked?:
    | ((connect: (principal: Principal) => Promise<Cluster>) => SecurityOptions['isRevoked'])
    | undefined;
  /** If set, clients need a token: their principal as JSON. */
  readonly access: AccessOptions | undefined;
  readonly settings: Partial<HostSettings>;
  readonly limits: Partial<RpcLimits>;
  readonly randomness: Randomness;
  /** Called when the process ended on its own, because it could not start or continue. */
  readonly onEnded: (node: SimulatedNode, error: unknown, phase: LifePhase) => void;
}

/** One process of a node, from start to end. */
interface Life {
  readonly number: number;
  readonly process: SimulatedProcess;
  readonly build: Machines;
  readonly machines: Readonly<Record<string, StateMachine>>;
  /** Set before {@link node}, because the replicas of a node already vote while it starts. */
  groups?: DecoraftNode['groups'];
  node: DecoraftNode | undefined;
}

/** Phase in which a process ended on its own. */
export type LifePhase = 'starting' | 'running';

/** A machine with a clock and a disk, and the Decoraft node that runs on it. */
export class SimulatedNode {
  readonly id: string;
  readonly address: string;
  readonly clock: MachineClock;
  readonly disk: NodeDisk;
  /** When the latest repair of a snapshot has ended, or when an operator will end it. */
  repairEndMs = 0;
  /** The machines of the next process. */
  build: Machines;
  readonly #options: NodeOptions;
  readonly #random: Random;
  #limits: Partial<RpcLimits>;
  #life: Life | undefined;
  #hasStarted = false;
  #isWiped = false;
  /** Whether the lost disk may have contained a vote or an acknowledged entry. */
  #hasForgotten = false;
  #isGone = false;
  #lives = 0;
  /** For each placed group, the ID of the latest replica that has opened its log. */
  readonly #lastPlacedIds = new Map<string, string>();

  constructor(options: NodeOptions) {
    const { address, id, randomness, world } = options;
    this.#options = options;
    this.id = id;
    this.address = address;
    this.build = options.getBuild();
    this.#limits = options.limits;
    const clockRandom = randomness.fork(`clock of ${id}`);
    this.clock = new MachineClock(
      world.scheduler,
      integerBetween(clockRandom, -CLOCK_SKEW_MS, CLOCK_SKEW_MS),
    );
    this.disk = new NodeDisk(randomness.fork(`disk of ${id}`));
    this.#random = randomness.fork(`node ${id}`);
  }

  /** Number of process starts. */
  get lives(): number {
    return this.#lives;
  }

  /** The current process; `undefined` while the node is down. */
  get process(): SimulatedProcess | undefined {
    return this.#life?.process;
  }

  /** Whether the node ever became part of the cluster. */
  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  /** Whether the node joined an existing cluster. */
  get isNewcomer(): boolean {
    return this.#options.join !== undefined;
  }

  /** Whether the node lost its disk and has not joined as a new generation. */
  get isWiped(): boolean {
    return this.#isWiped && (this.raft?.status?.id ?? this.id) === this.id;
  }

  get isUp(): boolean {
    return this.#life !== undefined;
  }

  /** The node's Raft group; `undefined` until it has started. */
  get raft(): RaftService | undefined {
    return this.#life?.node?.raft;
  }

  get assembled(): DecoraftNode | undefined {
    return this.#life?.node;
  }

  /** The replicas of all groups, also while the node starts and replays its logs. */
  get runningReplicas(): readonly RaftService[] {
    return [...(this.#life?.groups?.values() ?? [])];
  }

  /** The node's replicas of the placed group, and of the groups that splits have created. */
  get placed(): readonly RaftService[] {
    const replicas = [...(this.#life?.node?.groups.values() ?? [])].filter(
      ({ group }) => group !== DEFAULT_GROUP,
    );
    for (const { group, status } of replicas) if (status) this.#lastPlacedIds.set(group, status.id);
    return replicas;
  }

  /** Like {@link placed}, but also while the node starts. For checks that must see every step of a replica. */
  get runningPlaced(): readonly RaftService[] {
    const replicas = this.runningReplicas.filter(({ group }) => group !== DEFAULT_GROUP);
    for (const { group, log, status } of replicas) {
      if (status && this.assembled) this.#lastPlacedIds.set(group, status.id);
      // A new replica may have crashed before it stored anything. Deleting its empty log loses no data.
      if (!status && log && isEmptyLog(log)) this.#lastPlacedIds.delete(group);
    }
    return replicas;
  }

  findReplica(group: string | undefined): RaftService | undefined {
    return this.placed.find((raft) => raft.group === group);
  }

  /** The placed groups that have files on the disk. */
  get storedGroups(): ReadonlySet<string> {
    const paths = this.disk.paths.filter((path) => path.startsWith(PLACED_DIRECTORY));
    return new Set(paths.map((path) => path.split('/')[2] ?? ''));
  }

  get hasLostDisk(): boolean {
    return this.#isWiped;
  }

  /** Handles requests as the port of the node would; `undefined` while the node does not run. */
  get api(): HttpApi['handle'] | undefined {
    return (this.#life?.node?.http as HttpApi | undefined)?.handle;
  }

  /** The user's machines in the current process. */
  get machines(): Readonly<Record<string, StateMachine>> {
    return this.#life?.machines ?? {};
  }

  /** Adds a file of a real data directory, by its path in there. Call it before the start. */
  addFile(path: string, content: Uint8Array): void {
    this.disk.put(`/${path}`.startsWith(PLACED_DIRECTORY) ? `/${path}` : `${DIRECTORY}/${path}`, content);
  }

  /** Takes effect at the next start. */
  doubleMessageLimit(): void {
    const { maxMessageBytes = defaultLimits.maxMessageBytes } = this.#limits;
    this.#limits = { ...this.#limits, maxMessageBytes: 2 * maxMessageBytes };
  }

  /** Starts a process, unless one is running. */
  start(): void {
    if (this.#life || this.#isGone) return;
    const { placement, world } = this.#options;
    const process: SimulatedProcess = world.process({
      name: this.id,
      clock: this.clock,
      random: this.#random,
      onUncaught: (error) => world.fail(error),
    });
    const { build } = this;
    const machines = placement?.root === PLACED_GROUP ? {} : this.#createMachines(build);
    const life: Life = { number: ++this.#lives, process, build, machines, node: undefined };
    this.#life = life;
    world.network.switchOn(this.id, this.address);
    process.schedule(0, 'start', () => void this.#run(life));
  }

  #createMachines(build: Machines): Record<string, StateMachine> {
    return Object.fromEntries(Object.entries(build).map(([name, create]) => [name, create()]));
  }

  #createServices(): Record<string, Service> {
    const { services = {} } = this.#options;
    return Object.fromEntries(Object.entries(services).map(([name, create]) => [name, create()]));
  }

  /** Ends the process without any cleanup. */
  kill(death: Death): void {
    const life = this.#life;
    if (!life) return;
    this.#life = undefined;
    life.process.kill();
    if (death === 'power-cut') this.disk.crash();
    else this.disk.kill();
    this.#options.world.network.ended(life.process, this.id, death);
  }

  /** Closes the node gracefully, then ends its process. Calls `onClosed` unless the process ended before. */
  close(onClosed: () => void): void {
    const life = this.#life;
    if (!life?.node) return this.kill('killed');
    const ended = (): void => {
      if (this.#life !== life) return;
      this.kill('killed');
      onClosed();
    };
    const { node, process } = life;
    process.schedule(
      0,
      'close',
      () => void node.close().then(ended, (error: unknown) => this.#options.world.fail(error)),
    );
  }

  /** Ends the machine for good. */
  decommission(): void {
    this.kill('power-cut');
    this.#isGone = true;
  }

  /** Replaces the disk with an empty one. */
  wipe(): void {
    const { raft } = this;
    this.#hasForgotten = !raft || raft.term > FIRST_TERM;
    this.kill('power-cut');
    this.disk.wipe();
    this.#isWiped = true;
    this.#lastPlacedIds.clear();
  }

  /** A node that lost votes or acknowledged entries may only take part as a new generation. */
  #assertStaysOut(raft: RaftService): void {
    const fail = (): void => {
      if (!this.isWiped) return;
      this.#options.world.fail(new Error(`${this.id} takes part under its old ID although it lost its disk`));
    };
    if (raft.status) fail();
    else raft.once('membersChanged', fail);
  }

  /** Returns the node's logger. A repair without a fault ends the node, because it would hide a lost write. */
  #watchRepairs({ clock }: SimulatedProcess, end: (error: unknown) => void): Logger {
    const { world } = this.#options;
    const logger = world.logger(this.id);
    const timers = new Map<string, Timer>();
    return {
      log: (level, message, fields) => {
        logger.log(level, message, fields);
        const file = String(fields?.['file']);
        if (message === REPAIR_MESSAGES.ended) {
          timers.get(file)?.cancel();
          this.repairEndMs = world.nowMs;
        }
        if (message !== REPAIR_MESSAGES.begun) return;
        this.repairEndMs = world.nowMs + REPAIR_MS;
        const error = new DecoraftError('Corrupted', `${file} is damaged`);
        timers.set(
          file,
          clock.after(this.disk.wasDamaged ? REPAIR_MS : 0, () => end(error)),
        );
      },
    };
  }

  #connect(process: SimulatedProcess, principal: Principal): Promise<Cluster> {
    const { limits, placement, world } = this.#options;
    return connect([this.address], {
      clock: process.clock,
      group: placement?.root ?? DEFAULT_GROUP,
      random: this.#random,
      transport: world.network.dialer(this.id, process),
      limits,
      token: JSON.stringify(principal),
    });
  }

  async #run(life: Life): Promise<void> {
    const { access, address, id, join, membership, openSandbox, peers, placement, settings, world } =
      this.#options;
    const { machines, process } = life;
    const ended = (error: unknown): void => {
      if (this.#life !== life) return;
      const phase = life.node ? 'running' : 'starting';
      this.kill('killed');
      this.#options.onEnded(this, error, phase);
    };
    try {
      const storageOptions = {
        disk: this.disk.forProcess(process),
        segmentBytes: SEGMENT_BYTES,
        clock: process.clock,
        random: this.#random,
        logger: world.logger(id),
      };
      const storage = durableStorage(DIRECTORY, storageOptions);
      const replicas = durableReplicaStore(PLACED_DIRECTORY, storageOptions);
      const remove = (group: string): Promise<void> => {
        const member = this.#lastPlacedIds.get(group);
        if (member !== undefined) placement?.onDeleting?.(group, member);
        this.#lastPlacedIds.delete(group);
        return replicas.remove(group);
      };
      const describePlaced = () => ({
        machines: { ...this.#createMachines(life.build), [PROBE]: new ProgressProbe() },
        // A group that has upgraded may move here before this node is upgraded. Its replica waits for that.
        onFatal: (error: unknown) => {
          if (!hasCode(error, 'SchemaMismatch') || life.build === this.#options.getBuild()) ended(error);
        },
      });
      life.node = await assembleNode(
        {
          id,
          peers,
          machines: { ...machines, [PROBE]: new ProgressProbe() },
          services: this.#createServices(),
          membership,
          // The real heap must not influence a run.
          settings: {
            cacheBytes: CACHE_SIZES[(stableHash(id) + life.number) % CACHE_SIZES.length]!,
            ...settings,
            maxHeapFraction: 1,
          },
          limits: this.#limits,
          listen: address,
          onFatal: ended,
          ...(access && toSecurityOptions(access)),
          isRevoked: this.#options.createIsRevoked?.((principal) => this.#connect(process, principal)),
          ...(join && { join }),
          ...(placement && { placement: { replaceAfterMs: REPLACE_AFTER_MS } }),
          ...(placement?.root === PLACED_GROUP && { groups: { [PLACED_GROUP]: describePlaced } }),
          ...this.#options.description,
        },
        {
          clock: process.clock,
          random: this.#random,
          logger: this.#watchRepairs(process, ended),
          storage: () => storage,
          ...(placement && { replicas: { ...replicas, remove } }),
          ...(openSandbox && { openSandbox: ({ group }) => openSandbox(this, group) }),
          soon: afterEventLoopTurn,
          dialer: world.network.dialer(id, process),
          listener: world.network.listener(process),
          variables: {},
        },
        (groups) => (life.groups = groups),
      );
      if (this.#hasForgotten) this.#assertStaysOut(life.node.raft);
      this.#hasStarted = true;
    } catch (error) {
      ended(error);
    }
  }
}

/** The option `auth` of all servers in tests, where a token is its principal as JSON. */
export const JSON_TOKENS: Authenticate = ({ token }) =>
  token === undefined ? undefined : (JSON.parse(token) as Principal);

/** Reads tokens as JSON, admits visitors, and keeps the user's `authorize` away from the machines of the simulator. */
function toSecurityOptions({ authorize, ...access }: AccessOptions): SecurityOptions {
  return {
    ...access,
    auth: JSON_TOKENS,
    visitors: {},
    authorize:
      authorize && ((principal, call) => call.target.startsWith('simulation-') || authorize(principal, call)),
  };
}
