import { setTimeout as sleep } from 'node:timers/promises';
import type { Random } from 'decoraft/internal/base';
import type { Nodes } from '../blackbox/cluster.js';
import type { FaultyNetwork } from '../blackbox/network/faulty-network.js';
import { monotonicMs } from '../blackbox/processes/monotonic.js';
import type { NodeProcess } from '../../support/node-process.js';
import type { Observation } from './journal.js';
import { SESSION_TIMEOUT_MS } from './workload.js';

export interface FaultTargets {
  readonly nodes: Nodes;
  readonly workers: readonly NodeProcess[];
  readonly network: FaultyNetwork;
  readonly record: (worker: string, observation: Observation) => void;
}

export interface InjectedFault {
  readonly name: string;
  readonly victim: string;
  readonly atMs: number;
  readonly durationMs: number;
}

/** Injects a fault, awaits `wait`, and heals the fault. */
type Fault = (victim: NodeProcess, wait: () => Promise<void>) => Promise<void>;

/** Injects one fault of nodes and one of workers at a time, independently of each other. */
export class Faults {
  readonly injected: InjectedFault[] = [];
  readonly #targets: FaultTargets;
  /** Number of faults that silence each wire. */
  readonly #cuts = new Map<object, number>();

  readonly #ofNodes: Readonly<Record<string, Fault>> = {
    'node killed, port refuses': (node, wait) => this.#killNode(node, wait),
    'node killed, host silent': (node, wait) => this.#cutOff(node, () => this.#kill(node, wait)),
    'node paused': (node, wait) => this.#pause(node, wait),
    'node cut off': (node, wait) => this.#cutOff(node, wait),
    'node cut off from nodes': (node, wait) => this.#cut(node, this.#targets.nodes.processes, wait),
    'all nodes killed': async (_, wait) => {
      await Promise.all(this.#targets.nodes.processes.map((node) => this.#killNode(node, wait)));
    },
  };

  readonly #ofWorkers: Readonly<Record<string, Fault>> = {
    'worker killed': (worker, wait) =>
      this.#kill(worker, () => {
        this.#targets.record(worker.id, { kind: 'killed' });
        return wait();
      }),
    'worker paused': async (worker, wait) => {
      this.#targets.record(worker.id, { kind: 'paused' });
      await this.#pause(worker, wait);
      this.#targets.record(worker.id, { kind: 'resumed' });
    },
    'worker cut off': (worker, wait) => this.#cut(worker, this.#targets.nodes.processes, wait),
    'worker cut off from the leader': (worker, wait) => this.#cut(worker, this.#getLeader(), wait),
  };

  constructor(targets: FaultTargets) {
    this.#targets = targets;
  }

  /** Resolves when the last fault that started before `endMs` is healed. */
  async run(endMs: number, nodeRandom: Random, workerRandom: Random): Promise<void> {
    const { nodes, workers } = this.#targets;
    await Promise.all([
      // Fewer faults of nodes, because no session expires without a leader. Two in three hit the leader.
      this.#inject(this.#ofNodes, 24_000, endMs, nodeRandom, () => [
        ...nodes.processes,
        ...nodes.processes.flatMap(() => this.#getLeader()),
      ]),
      this.#inject(this.#ofWorkers, 8_000, endMs, workerRandom, () => workers),
    ]);
  }

  async #inject(
    faults: Readonly<Record<string, Fault>>,
    maxCalmMs: number,
    endMs: number,
    random: Random,
    getVictims: () => readonly NodeProcess[],
  ): Promise<void> {
    const pick = <Value>(values: readonly Value[]) => values[Math.floor(random() * values.length)] as Value;
    for (;;) {
      await sleep(2_000 + random() * maxCalmMs);
      if (monotonicMs() >= endMs) return;
      const [name, fault] = pick(Object.entries(faults));
      const victim = pick(getVictims());
      // Most faults outlast a session; the others end around its timeout or before.
      const durationMs = Math.round(SESSION_TIMEOUT_MS * (0.3 + random() * 2.5));
      this.injected.push({ name, victim: victim.id, atMs: monotonicMs(), durationMs });
      await fault(victim, () => sleep(durationMs));
    }
  }

  #getLeader(): readonly NodeProcess[] {
    const { nodes } = this.#targets;
    return nodes.processes.filter(({ id }) => id === nodes.leader());
  }

  async #kill(victim: NodeProcess, wait: () => Promise<void>): Promise<void> {
    if (!victim.isRunning) throw new Error(`${victim.id} has exited by itself`);
    await victim.kill();
    await wait();
    victim.start();
  }

  #killNode(node: NodeProcess, wait: () => Promise<void>): Promise<void> {
    return this.#targets.network.withClosedPorts(node.id, () => this.#kill(node, wait));
  }

  async #pause(victim: NodeProcess, wait: () => Promise<void>): Promise<void> {
    victim.signal('SIGSTOP');
    await wait();
    victim.signal('SIGCONT');
  }

  #cutOff(node: NodeProcess, wait: () => Promise<void>): Promise<void> {
    return this.#cut(node, [...this.#targets.nodes.processes, ...this.#targets.workers], wait);
  }

  /** Silences both directions. Connections stay open, and their bytes arrive afterwards. */
  async #cut(victim: NodeProcess, others: readonly NodeProcess[], wait: () => Promise<void>): Promise<void> {
    const { network } = this.#targets;
    const wires = others.flatMap(({ id }) => [network.wire(victim.id, id), network.wire(id, victim.id)]);
    const count = (change: number): void => {
      for (const wire of wires) {
        const cuts = (this.#cuts.get(wire) ?? 0) + change;
        this.#cuts.set(wire, cuts);
        wire.set({ kind: cuts > 0 ? 'stall' : 'pass' });
      }
    };
    count(1);
    await wait();
    count(-1);
  }
}
