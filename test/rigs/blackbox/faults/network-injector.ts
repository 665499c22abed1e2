import { setTimeout as pause } from 'node:timers/promises';
import { unreachable } from 'decoraft/internal/base';
import type { FaultyNetwork } from '../network/faulty-network.js';
import type { FaultLog } from './fault-log.js';
import type { Between, NetworkFault, NetworkMode } from './plan.js';

export interface Parties {
  readonly nodes: readonly string[];
  readonly clients: readonly string[];
  /** The current leader, if known. */
  leader(): string;
}

interface Pair {
  readonly one: string;
  readonly other: string;
}

/** Injects network faults. Several can be active, but only one between the same two parties. */
export class NetworkFaultInjector {
  readonly #network: FaultyNetwork;
  readonly #parties: Parties;
  readonly #faultLog: FaultLog;
  readonly #busy = new Set<string>();

  constructor(network: FaultyNetwork, parties: Parties, faultLog: FaultLog) {
    this.#network = network;
    this.#parties = parties;
    this.#faultLog = faultLog;
  }

  /** Runs one fault from start to end. Parties with an active fault are skipped. */
  async perform({ between, end, forMs, mode }: NetworkFault): Promise<void> {
    const pairs = this.#getPairs(between).filter(({ one, other }) => !this.#busy.has(getName(one, other)));
    if (pairs.length === 0) return;
    for (const { one, other } of pairs) {
      this.#busy.add(getName(one, other));
      this.#breakOne(one, other, mode);
    }
    const names = pairs.map(({ one, other }) => `${one}–${other}`).join(' ');
    const description = `${describe(mode)} between ${between.kind} (${names})`;
    this.#faultLog.note(`${description} for ${forMs} ms`, `${mode.kind} between ${between.kind}`);
    await pause(mode.kind === 'cut' ? 0 : forMs);
    for (const { one, other } of pairs) {
      if (end === 'is lost') this.#network.reset(one, other);
      this.#healOne(one, other);
      this.#busy.delete(getName(one, other));
    }
    if (mode.kind !== 'cut') this.#faultLog.note(`ended: ${description}; delayed data ${end}`);
  }

  #breakOne(one: string, other: string, mode: NetworkMode): void {
    const [there, back] = [this.#network.wire(one, other), this.#network.wire(other, one)];
    switch (mode.kind) {
      case 'one-way':
        return (mode.isOutgoing ? there : back).set({ kind: 'stall' });
      case 'half-open':
        there.set({ kind: 'stall' });
        return back.set({ kind: 'stall' });
      case 'delay':
      case 'drop':
        there.set(mode);
        return back.set(mode);
      case 'cut':
        return this.#network.reset(one, other);
      case 'refuse':
        return this.#network.refuse(one, other, true);
      default:
        return unreachable(mode);
    }
  }

  #healOne(one: string, other: string): void {
    this.#network.wire(one, other).set({ kind: 'pass' });
    this.#network.wire(other, one).set({ kind: 'pass' });
    this.#network.refuse(one, other, false);
  }

  #getPairs(between: Between): readonly Pair[] {
    const { clients, nodes } = this.#parties;
    const leader = this.#parties.leader();
    const fromTo = (one: string, others: readonly string[]): readonly Pair[] =>
      others.filter((other) => other !== one).map((other) => ({ one, other }));
    switch (between.kind) {
      case 'two nodes':
        return pick(
          between.chance,
          nodes.flatMap((one) => fromTo(one, nodes)),
        );
      case 'the leader and the others':
        return fromTo(leader, nodes);
      case 'a follower and the others': {
        const followers = nodes.filter((node) => node !== leader);
        return pick(between.chance, followers).flatMap((follower) => fromTo(follower, nodes));
      }
      case 'a client and a node':
        return pick(
          between.chance,
          clients.flatMap((client) => fromTo(client, nodes)),
        );
      case 'a client and all nodes':
        return pick(between.chance, clients).flatMap((client) => fromTo(client, nodes));
      case 'all clients and the leader':
        return clients.map((one) => ({ one, other: leader }));
      default:
        return unreachable(between);
    }
  }
}

function getName(one: string, other: string): string {
  return [one, other].toSorted().join(' ');
}

function pick<Value>(chance: number, values: readonly Value[]): readonly Value[] {
  const place = Math.floor(chance * values.length);
  return values.slice(place, place + 1);
}

function describe(mode: NetworkMode): string {
  switch (mode.kind) {
    case 'one-way':
      return `one-way (${mode.isOutgoing ? 'outgoing' : 'incoming'} stalls)`;
    case 'delay':
      return `delay up to ${Math.round(mode.maxMs)} ms`;
    case 'drop':
      return `drop after ${mode.afterBytes} bytes`;
    case 'half-open':
    case 'cut':
    case 'refuse':
      return mode.kind;
    default:
      return unreachable(mode);
  }
}
