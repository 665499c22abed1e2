import { expect, it, vi } from 'vitest';
import { scaled, seeds } from '../../../../test/support/seeds.js';
import { type Clock, DecoraftError } from '../../src/base/index.js';
import type { Cluster } from '../../src/client/index.js';
import { Member, type MembershipChange, Observer } from '../../src/membership/index.js';
import {
  FAULT_KINDS,
  type FaultKind,
  type FaultWeights,
  simulate,
  type WorkloadContext,
} from '../../src/testing/index.js';
import { Leases } from './support/leases.js';

// Simulates whole clusters on shared cores.
vi.setConfig({ testTimeout: 240_000 });

const TIMEOUT_MS = 2_000;
const STEADY = 'client-1';
const SILENT = 'client-2';
const CLIENTS = 3;

/** The global time of the simulation, so that other processes can check the leases of one. */
const worldClock: Clock = {
  now: () => performance.now(),
  monotonicMs: () => performance.now(),
  after(delayMs, callback) {
    const handle = setTimeout(callback, delayMs);
    return { cancel: () => clearTimeout(handle) };
  },
};

/** A connection that can hold back the heartbeats of a member while other messages pass. */
function withMuteSwitch(client: Cluster): { readonly cluster: Cluster; isMuted: boolean } {
  const silence = (): Promise<never> => Promise.reject(new DecoraftError('Unavailable', 'muted'));
  const mute = {
    isMuted: false,
    cluster: new Proxy(client, {
      get: (target, name) => {
        const services = { call: silence };
        if (mute.isMuted && name === 'services') return services;
        if (mute.isMuted && name === 'node') return () => ({ services });
        const value: unknown = Reflect.get(target, name);
        return typeof value === 'function' ? (value.bind(target) as unknown) : value;
      },
    }),
  };
  return mute;
}

/** A process with a member and an observer of all members. */
interface Player {
  readonly observer: Observer;
  readonly member: Member;
  readonly mute: ReturnType<typeof withMuteSwitch>;
  /** All changes since its observer started. */
  readonly changes: readonly MembershipChange[];
}

/** One member sends heartbeats all the time, one pauses now and then, one joins and leaves groups. */
class Play {
  readonly players = new Map<string, Player>();
  /** Members that considered themselves online although others were notified that they are offline. */
  readonly deceived: string[] = [];
  readonly #done = new Set<string>();
  readonly #openings = new Map<
    string,
    { readonly observer: Observer; readonly changes: MembershipChange[] }
  >();

  readonly workload = async ({ client, name, random, round, sleep }: WorkloadContext): Promise<void> => {
    const { member, mute } = await this.#player(client, name);
    if (name === SILENT) {
      mute.isMuted = true;
      await sleep(random() * 2 * TIMEOUT_MS);
      mute.isMuted = false;
      await sleep(random() * 2 * TIMEOUT_MS);
    } else if (name !== STEADY) {
      if (random() < 0.5) await member.joinGroup(`group-${round % 3}`);
      else await member.leaveGroup(`group-${round % 3}`);
    }
    await sleep(random() * 200);
  };

  readonly lastRound = async ({ client, name, sleep }: WorkloadContext): Promise<void> => {
    const { member, mute, observer } = await this.#player(client, name);
    if (name === SILENT) {
      mute.isMuted = true;
      while (observer.member(name)?.isOnline) await sleep(50);
      mute.isMuted = false;
      while (!observer.member(name)?.isOnline) await sleep(50);
    }
    this.#done.add(name);
    while (this.#done.size < CLIENTS) await sleep(50);
    const { version } = await member.joinGroup('the end');
    await observer.reached(version);
    await observer.close();
    await member.close();
  };

  async #player(client: Cluster, name: string): Promise<Player> {
    const known = this.players.get(name);
    if (known) return known;
    const { changes, observer } = this.#openings.get(name) ?? (await this.#open(client, name));
    const mute = withMuteSwitch(client);
    const options = { id: name, address: name, groups: ['all'], timeoutMs: TIMEOUT_MS, clock: worldClock };
    const member = await Member.join(mute.cluster, options);
    const player: Player = { observer, member, mute, changes };
    this.players.set(name, player);
    return player;
  }

  async #open(client: Cluster, name: string) {
    const observer = await Observer.open(client);
    const changes: MembershipChange[] = [];
    observer.onChange((change) => {
      changes.push(change);
      if (change.kind === 'member-offline')
        this.#assertConsidersItselfOffline(change.member.id, change.member.incarnation, change);
    });
    const opening = { observer, changes };
    this.#openings.set(name, opening);
    return opening;
  }

  /** Checks that a member reported offline does not consider itself online, unless it came back since. */
  #assertConsidersItselfOffline(id: string, incarnation: number, { version }: MembershipChange): void {
    const member = this.players.get(id)?.member;
    if (member?.incarnation !== incarnation || member.onlineVersion > version) return;
    if (member.lease.isValid)
      throw new Error(`${id} was taken offline at ${version} and believes to be there`);
  }
}

const only = (...kinds: readonly FaultKind[]): FaultWeights =>
  Object.fromEntries(FAULT_KINDS.map((kind) => [kind, kinds.includes(kind) ? 4 : 0]));

/** Members that were taken offline, as seen by one player. */
const getOffline = ({ changes }: Player): readonly string[] =>
  changes.flatMap((change) => (change.kind === 'member-offline' ? [change.member.id] : []));

/** Checks that each change arrives once and in order. */
function expectNoGap({ changes }: Player): void {
  const versions = changes.map(({ version }) => version);
  const [first = 0] = versions;
  expect(versions).toEqual(versions.map((_, at) => first + at));
}

function run(seed: number, play: Play, faults?: FaultWeights): ReturnType<typeof simulate> {
  return simulate({
    seed,
    machines: { leases: () => new Leases() },
    membership: true,
    workload: play.workload,
    lastRound: play.lastRound,
    clients: CLIENTS,
    durationMs: 5_000,
    faultEveryMs: 500,
    ...(faults && { faults }),
  });
}

it(
  'members go offline without heartbeats and come back with them, and a leader change takes none offline',
  { timeout: scaled(600_000) },
  async () => {
    let deaths = 0;
    let offline = 0;
    for (const seed of seeds(25)) {
      const play = new Play();
      const faults = only('kill', 'power-cut', 'transfer', 'pause', 'clock-jump', 'slow-disk', 'snapshot');
      const report = await run(seed, play, faults);
      expect([seed, play.deceived]).toEqual([seed, []]);
      deaths += (report.faults['kill'] ?? 0) + (report.faults['power-cut'] ?? 0);
      for (const player of play.players.values()) {
        expectNoGap(player);
        const ids = getOffline(player);
        expect([seed, ids.filter((id) => id !== SILENT)]).toEqual([seed, []]);
        offline += ids.length;
      }
    }
    expect(deaths).toBeGreaterThan(50);
    expect(offline).toBeGreaterThan(75);
  },
);

it('no member considers itself online while others see it offline, under faults', async () => {
  let offline = 0;
  for (const seed of seeds(15)) {
    const play = new Play();
    await run(seed, play);
    expect([seed, play.deceived]).toEqual([seed, []]);
    for (const player of play.players.values()) {
      expectNoGap(player);
      offline += getOffline(player).length;
    }
  }
  expect(offline).toBeGreaterThan(5);
});
