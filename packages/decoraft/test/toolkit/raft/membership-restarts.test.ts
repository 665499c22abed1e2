import { describe, expect, test } from 'vitest';
import { seededRandom } from '../../../src/toolkit/base/index.js';
import { Draw } from './support/chaos-draw.js';
import { bytes, Cluster } from './support/cluster.js';
import { changeFrom } from './support/configuration-text.js';
import type { Server } from './support/server.js';

const GROUPS = 200;
/** Twenty election timeouts. */
const TICKS = 200;
const NAMES = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];

/** A group whose members change and then all stop. Removed servers never return. */
class ChangingGroup {
  readonly #draw: Draw;
  readonly #cluster: Cluster;
  #voters: readonly string[];
  /** Servers that have never been members. */
  readonly #spares: string[];
  readonly #history: string[] = [];

  constructor(seed: number) {
    this.#draw = new Draw(seededRandom(seed));
    this.#voters = NAMES.slice(0, 1 + this.#draw.upTo(3));
    this.#spares = NAMES.slice(this.#voters.length);
    this.#cluster = new Cluster(this.#voters, {}, {}, { spares: [...this.#spares] });
    this.#cluster.elect(this.#draw.oneOf(this.#voters));
  }

  /** Applies one membership change everywhere; the leader is one of the remaining members. */
  change(): void {
    const removed = this.#draw.chance(0.6) && this.#voters.length > 1 ? [this.#draw.oneOf(this.#voters)] : [];
    const added = removed.length === 0 || this.#draw.chance(0.3) ? this.#spares.splice(0, 1) : [];
    const next = [...this.#voters.filter((name) => !removed.includes(name)), ...added];
    const staying = next.filter((name) => this.#voters.includes(name));
    if (staying.length === 0) return;
    if (!staying.includes(this.#leader.id)) this.#leader.raft.transferLeadership(this.#server(staying[0]).id);
    this.#cluster.settle();
    const message = [...added.map((name) => `add-voter ${name}`), ...removed.map((name) => `remove ${name}`)];
    expect(this.#leader.raft.proposeConfigurationChange(changeFrom(message.join(' ')))).toMatchObject({
      ok: true,
    });
    this.#cluster.settle();
    this.#voters = next;
    this.#history.push(message.join(' '));
  }

  propose(): void {
    this.#leader.raft.propose([bytes('x')]);
    this.#cluster.settle();
  }

  /** Restarts a majority of the voters. Returns whether they elect a leader that commits an entry. */
  recovers(): boolean {
    const running = this.#draw.shuffled(this.#voters).slice(0, Math.floor(this.#voters.length / 2) + 1);
    const stopped = NAMES.filter((name) => !running.includes(name));
    for (const name of running) this.#server(name).crash();
    for (let tick = 0; tick < TICKS; tick++) {
      for (const name of running) this.#cluster.tick(name);
      this.#cluster.settle(stopped);
      const leader = running.map((name) => this.#server(name)).find(({ status }) => status.role === 'leader');
      if (leader && leader.status.commit === leader.status.lastIndex) return true;
    }
    this.#history.push(`only ${running.join(', ')} of ${this.#voters.join(', ')} restart`);
    return false;
  }

  get history(): string {
    return this.#history.join('; ');
  }

  get #leader(): Server {
    const { leader } = this.#cluster;
    if (!leader) throw new Error('the group has no leader');
    return leader;
  }

  #server(name = ''): Server {
    return this.#cluster.server(name);
  }
}

describe('after membership changes', () => {
  test('any majority of the members restarts and elects a leader', () => {
    const stuck: string[] = [];
    for (let seed = 1; seed <= GROUPS; seed++) {
      const draw = new Draw(seededRandom(seed));
      const group = new ChangingGroup(seed);
      for (let count = 1 + draw.upTo(3); count > 0; count--) {
        group.change();
        if (draw.chance(0.3)) group.propose();
      }
      if (!group.recovers()) stuck.push(`seed ${seed}: ${group.history}`);
    }
    expect(stuck).toEqual([]);
  });
});
