/** Rehearses the first release of Decoraft that changes its semantics. */
import { type Cluster, connect } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { ClusterAdmin, restoreBackup } from 'decoraft/server';
import { setTimeout as pause } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeAll, expect, it } from 'vitest';
import { Workspace } from '../../../packages/cli/test/command.js';
import { closeAll, later } from '../../support/later.js';
import { freePeers, NodeProcess, until } from '../../support/node-process.js';
import {
  bundleProgram,
  getBundlePath,
} from '../../toolkit/state-machine/upgrades/rolling-upgrade/upgraded-node.js';
import { addVersion, CURRENT, NEXT } from '../next-version.js';
import {
  createCode,
  createWriterToken,
  getErrands,
  getJournal,
  getPurses,
  replayGroup,
  SECRET,
  signIn,
  start,
} from '../recording.js';

type Release = 'current' | 'next';

const PROGRAM = '../../../../semantics/rehearsal/node.ts';
const IDS = ['a', 'b', 'c'];
/** Between two rounds of the load. It keeps the log short, because each restart applies all of it. */
const THINK_MS = 400;
const REFUSAL = `runs version ${NEXT.version} of Decoraft's semantics, but this release has version ${CURRENT.version}`;

/** Three processes with a continuous backup. They compare their states every 20 entries. */
class Deployment {
  readonly workspace = new Workspace();
  readonly archive = this.workspace.path('archive');
  /** Includes the processes that have ended. */
  readonly processes: NodeProcess[] = [];
  readonly #peers: Record<string, string>;

  constructor(peers: Record<string, string>) {
    this.#peers = peers;
  }

  async restart(id: string, release: Release): Promise<void> {
    await this.processes.findLast((node) => node.id === id)?.kill('SIGTERM');
    const node = new NodeProcess(id, this.workspace.path(id), this.#peers, {
      program: [getBundlePath(PROGRAM), release],
      more: { backup: { to: pathToFileURL(this.archive).href, key: SECRET, intervalMs: 200 } },
    });
    this.processes.push(node);
    node.start();
    await node.whenReady();
  }

  async roll(release: Release, ids = IDS): Promise<void> {
    for (const id of ids) await this.restart(id, release);
  }

  async close(): Promise<void> {
    await Promise.all(this.processes.map((node) => node.kill()));
  }
}

/** Calls both groups all the time, and notes whose rules each command has met. No call may fail otherwise. */
class Load {
  /** By the limit of timers, for each round. */
  readonly limits: Release[] = [];
  readonly #cluster: Cluster;
  readonly #running: Promise<void>;
  #isStopped = false;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#running = this.#run();
    // The other methods report the error.
    this.#running.catch(() => undefined);
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const key = `load-${this.limits.length}`;
      await getJournal(this.#cluster).write(key);
      this.limits.push(await probeLimit(this.#cluster, key));
      await pause(THINK_MS);
    }
  }

  /** Waits for a further round. Returns the releases whose rules have applied so far, in their order. */
  async observe(): Promise<{ constant: Release[]; behaviour: Release[] }> {
    const rounds = this.limits.length + 2;
    await Promise.race([this.#running, until('the load continues', () => this.limits.length >= rounds)]);
    const lines = await getJournal(this.#cluster).list();
    return { constant: dropRepeats(this.limits), behaviour: dropRepeats(lines.map(findUuidRelease)) };
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#running;
  }
}

/** Tries to give a new entity three timers. */
async function probeLimit(cluster: Cluster, key: string): Promise<Release> {
  try {
    for (let count = 0; count < 3; count++) await getPurses(cluster).get(key).addLater(1e9, 0);
    return 'current';
  } catch (thrown) {
    if (hasCode(thrown, 'Overloaded') && String(thrown).includes('limit of 2 pending timers')) return 'next';
    throw thrown;
  }
}

const findUuidRelease = (text: string): Release => (/[\dA-F-]{36}$/.test(text) ? 'next' : 'current');

const dropRepeats = (releases: readonly Release[]) =>
  releases.filter((each, at) => each !== releases[at - 1]);

/** Throws if the replay differs from a state check that the cluster has logged. */
async function replay(archive: string, group: string): Promise<void> {
  for await (const _ of replayGroup(archive, group));
}

beforeAll(() => bundleProgram(PROGRAM));
afterEach(closeAll);

it(
  'rolls to the next semantics under load, goes back, switches, and restores both parts of the log',
  { tags: 'long', timeout: 300_000 },
  async () => {
    const peers = await freePeers(IDS);
    const addresses = Object.values(peers);
    const deployment = later(new Deployment(peers));
    await Promise.all(IDS.map((id) => deployment.restart(id, 'current')));
    const cluster = later(await connect(addresses, { token: await createWriterToken() }));
    const admins = ['main', 'shop'].map((group) =>
      later(new ClusterAdmin({ addresses, group, secret: SECRET })),
    );
    const setHeld = (isHeld: boolean) => Promise.all(admins.map((admin) => admin.setUpgradesHeld(isHeld)));
    const oldRun = getErrands(cluster).get('0');
    await oldRun.start();
    const oldParcel = await oldRun.getParcel();
    const load = new Load(cluster);
    const unchanged = { constant: ['current'], behaviour: ['current'] };

    // While upgrades are held, the next release follows the current rules, so the nodes can go back.
    await setHeld(true);
    await deployment.roll('next');
    expect(await load.observe()).toEqual(unchanged);
    await deployment.roll('current');
    await setHeld(false);

    // Without a hold, the groups wait for their last member, and then switch once.
    await deployment.roll('next', ['a', 'b']);
    expect(await load.observe()).toEqual(unchanged);
    await deployment.roll('next', ['c']);
    const switched = { constant: ['current', 'next'], behaviour: ['current', 'next'] };
    await expect.poll(() => load.observe(), { timeout: 30_000 }).toEqual(switched);
    await expect(deployment.restart('c', 'current')).rejects.toThrow(REFUSAL);
    expect(await load.observe()).toEqual(switched);

    // A run replays its code from the start, so it keeps the rules under which it has begun.
    const newRun = getErrands(cluster).get('1');
    await newRun.start();
    expect(findUuidRelease(await newRun.getParcel())).toBe('next');
    expect(await oldRun.getParcel()).toBe(oldParcel);

    await load.stop();
    const lines = await getJournal(cluster).list();
    expect(lines).toHaveLength(load.limits.length);
    await cluster.close();
    // A leader uploads the end of its log before it stops.
    await Promise.all(deployment.processes.map((node) => node.kill('SIGTERM')));
    expect(deployment.processes.map(({ output }) => output).join('')).not.toContain('differs between');

    // The backup spans both versions, so only the next release can read all of it.
    const { archive, workspace } = deployment;
    await expect(replay(archive, 'main')).rejects.toThrow(REFUSAL);
    using _ = addVersion(NEXT);
    for (const group of ['main', 'shop']) await replay(archive, group);
    const dataDir = workspace.path('restored');
    const address = peers['a']!;
    await restoreBackup({
      ...createCode(),
      directory: dataDir,
      id: 'a',
      address,
      from: archive,
      key: SECRET,
      replacesSource: true,
    });
    await using node = await start({ dataDir, peers: { a: address } });
    await using restored = await signIn(node);
    expect(await getJournal(restored).list()).toEqual(lines);
    expect(await probeLimit(restored, 'restored')).toBe('next');
    expect(await getErrands(restored).get('0').getParcel()).toBe(oldParcel);
  },
);
