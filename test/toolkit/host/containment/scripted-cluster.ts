import { cmd, qry, StateMachine } from 'decoraft';
import type { Cluster } from 'decoraft/client';
import {
  type CallRecord,
  DecoraftError,
  type LimitedRun,
  type RunState,
  type Sandbox,
} from 'decoraft/internal/base';
import type { HostSettings } from 'decoraft/internal/host';
import { ADMIN_SERVICE, type CallDecision, type UndecidedCall } from 'decoraft/internal/protocol';
import { AdminServiceClient } from 'decoraft/internal/server';
import { defineOperations } from 'decoraft/internal/state-machine';
import { expect, onTestFinished } from 'vitest';
import { FaultyLinks } from '../../../support/faulty-links.js';
import { type Course as Runs, interruptAt, scriptCalls } from '../../../support/interrupt.js';
import { VirtualCluster, type VirtualOptions } from '../../../support/virtual-cluster.js';
import { Caller } from '../../../rigs/swarm/feature.js';

export class Notes extends StateMachine {
  private notes: string[] = [];

  @cmd add(note: string): string {
    this.notes.push(note);
    return 'added';
  }

  /** The call whose runs a scenario scripts. */
  @cmd heavy(): string {
    return this.add('heavy');
  }

  @cmd plan(delayMs: number): void {
    this.schedule(delayMs, 'heavy');
  }

  @qry read(): string[] {
    return this.notes;
  }
}
defineOperations(
  Notes,
  '\nmachine Notes\ncmd add(note: string): string\ncmd heavy(): string\ncmd plan(delayMs: number): void\nqry read(): string[]\n',
);

/** The course of one run. `andThen` is called before the node continues. */
export interface Course {
  readonly finishes?: boolean;
  /** The call finishes if its time limit is at least this. */
  readonly needsMs?: number;
  readonly andThen?: () => void;
}

/** Three nodes, led by `a`, on which each limited run of a heavy method has a fault unless the script says otherwise. */
export class ScriptedCluster {
  readonly cluster: VirtualCluster;
  /** The courses of the next runs of heavy methods, on any node. */
  readonly script: Course[] = [];
  /** The nodes on which those runs have happened. */
  readonly runs: string[] = [];
  /** The errors that have stopped nodes. */
  readonly fatal = new Map<string, unknown>();
  heavyMethods = /\.heavy$/;
  /** Whether the files keep their ranges of unreached entries, like a volume that will be rolled back. */
  keepsRanges = false;
  client!: Cluster;
  readonly #records = new Map<string, readonly CallRecord[]>();
  /** The ranges that the processes have noted. A proper stop removes its range. */
  readonly #unreached = new Map<string, CallRecord>();
  readonly #links = new Map<string, FaultyLinks>();

  private constructor(settings: Partial<HostSettings>, options: VirtualOptions) {
    this.cluster = new VirtualCluster(settings, {
      ...options,
      machines: () => ({ notes: new Notes(), ...options.machines?.() }),
      openSandbox: (id) => this.#openSandbox(id),
      dialer: (id, network) => {
        const links = new FaultyLinks(network, this.cluster.clock);
        this.#links.set(id, links);
        return links;
      },
    });
  }

  static async start(
    settings: Partial<HostSettings> = {},
    options: VirtualOptions = {},
  ): Promise<ScriptedCluster> {
    const world = new ScriptedCluster(settings, options);
    const { cluster } = world;
    onTestFinished(() => cluster.close());
    for (const id of ['a', 'b', 'c']) await world.startNode(id);
    await cluster.leadBy('a');
    world.client = await cluster.connect();
    await cluster.during(world.call('add', 'first'));
    await cluster.pass(100);
    return world;
  }

  /** Resolves with the result of a command of the notes, or the code of its error. */
  call(method: 'add' | 'heavy', ...args: string[]): Promise<string> {
    const notes = new Caller(this.client, 'notes', { timeoutMs: 60_000 });
    return notes.run<string>(method, ...args).catch((thrown: unknown) => DecoraftError.from(thrown).code);
  }

  startNode(id: string): Promise<void> {
    this.fatal.delete(id);
    this.heal();
    return this.cluster.startNode(id, { onFatal: (error) => void this.fatal.set(id, error) });
  }

  /** Holds back all messages between a node and the others. Clients still reach it. */
  isolate(id: string): void {
    this.holdMessagesTo(id);
    for (const other of this.#links.keys()) this.#links.get(id)!.silence(this.cluster.address(other));
  }

  holdMessagesTo(id: string): void {
    for (const links of this.#links.values()) links.silence(this.cluster.address(id));
  }

  /** Calls `action` when a node has received this entry, before it acknowledges the entry. */
  afterAppend(id: string, index: number, action: () => void): void {
    const log = this.cluster.node(id).log!;
    const append = log.append.bind(log);
    log.append = (batch) => {
      if (batch.entries.some((entry) => entry.index === index)) action();
      return append(batch);
    };
  }

  heal(): void {
    for (const links of this.#links.values()) links.heal();
  }

  /** Like `kill -9`: the node neither stores nor sends anything more. */
  async kill(id: string, { losesPower = false } = {}): Promise<void> {
    const records = this.#records.get(id) ?? [];
    const unreached = losesPower ? undefined : this.#unreached.get(id);
    await this.close(id);
    this.#records.set(id, unreached ? [...records, unreached] : records);
  }

  /** Closes a node that cannot reach the others. */
  async close(id: string): Promise<void> {
    this.isolate(id);
    this.#links.delete(id);
    await this.cluster.stopNode(id);
  }

  /** Waits until a leader lacks a promise, and returns that leader with its call. */
  untilStuck(): Promise<UndecidedCall & { readonly leader: string }> {
    return this.cluster.until('a leader lacks a promise', () => {
      for (const [leader, { raft }] of this.cluster.nodes) {
        const undecided = raft.groupStatus.node?.containment.inquiries.undecided;
        if (undecided?.missingTerms.length) return { ...undecided, leader };
      }
      return undefined;
    });
  }

  /** Decides the call at which the leader is stuck, as `decoraft group skip` does. */
  async decide(action: CallDecision['action']): Promise<void> {
    const { cluster } = this;
    const { leader, position } = await this.untilStuck();
    const admin = new AdminServiceClient(cluster.node(leader).groupStatus.leaders, ADMIN_SERVICE);
    await cluster.during(admin.decideCall(action, position.index));
  }

  /** Checks that the group takes a further command, and that all nodes then have one state, with these notes. */
  async expectNotes(...notes: string[]): Promise<void> {
    const { cluster } = this;
    expect(await cluster.during(this.call('add', 'last'))).toBe('added');
    const replicas = cluster.listReplicas();
    const haveAppliedAll = (): boolean =>
      replicas.every(({ appliedIndex }) => replicas.every(({ lastIndex }) => lastIndex === appliedIndex));
    await cluster.until('all nodes have applied the log', () => this.fatal.size > 0 || haveAppliedAll());
    expect(this.fatal).toEqual(new Map());
    for (const { machines, stateHash } of replicas) {
      expect((machines.get('notes') as Notes).read()).toEqual(['first', ...notes, 'last']);
      expect(stateHash).toBe(replicas[0]!.stateHash);
    }
  }

  #openSandbox(id: string): Sandbox {
    let terms: readonly number[] = [];
    return {
      records: this.#records.get(id) ?? [],
      keep: (records) => void this.#records.set(id, records),
      setTerms: (led) => void (terms = led),
      setUnreached: (unreached) => {
        if (!this.keepsRanges) this.#unreached.set(id, { timeMs: 0, terms, unreached });
      },
      close: () => void this.#unreached.delete(id),
      ...scriptCalls((run: LimitedRun) => this.#run(id, run)),
    };
  }

  *#run(id: string, { call, limitMs }: LimitedRun): Runs<RunState> {
    if (!this.heavyMethods.test(call.method)) return yield interruptAt(Infinity);
    const { andThen, finishes, needsMs = Infinity } = this.script.shift() ?? {};
    const state = yield interruptAt(finishes || needsMs <= limitMs ? Infinity : 2);
    this.runs.push(id);
    andThen?.();
    return state.kind === 'fault' ? { ...state, fault: { ...state.fault, limitMs } } : state;
  }
}
