import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Cluster, connect, DecoraftError } from 'decoraft/client';
import { afterAll, expect, it } from 'vitest';
import { freePeers, until } from '../../../support/node-process.js';
import { type Build, bundleProgram, UpgradedNode } from './rolling-upgrade/upgraded-node.js';
import { LedgerClient as FirstClient } from './rolling-upgrade/v1/generated/ledger.client.js';
import { LedgerClient as SecondClient } from './rolling-upgrade/v2/generated/ledger.client.js';

const IDS = ['a', 'b', 'c'];
const WORKERS = 4;
const directory = mkdtempSync(join(tmpdir(), 'decoraft-upgrade-'));
const nodes = new Map<string, UpgradedNode>();
const clusters: Cluster[] = [];
let load: Load | undefined;

afterAll(async () => {
  load?.abandon();
  await Promise.all(clusters.map((cluster) => cluster.close()));
  await Promise.all([...nodes.values()].map((node) => node.end('SIGKILL')));
  await rm(directory, { recursive: true, force: true });
});

const refusal = (call: Promise<unknown>): Promise<string> =>
  call.then(
    (value) => `gave ${String(value)}`,
    (thrown: unknown) => DecoraftError.from(thrown).message,
  );

/** Adds repeatedly until it is stopped, and records acknowledged additions. */
class Load {
  readonly tried: string[] = [];
  readonly acknowledged: string[] = [];
  #isStopped = false;
  readonly #done: Promise<unknown>;

  constructor(ledger: FirstClient) {
    const work = async (worker: number): Promise<void> => {
      for (let at = 0; !this.#isStopped; at++) {
        const id = `${worker}/${at}`;
        this.tried.push(id);
        const isDone = await ledger.add(id, 1).then(
          () => true,
          () => false,
        );
        if (isDone) this.acknowledged.push(id);
      }
    };
    this.#done = Promise.all(Array.from({ length: WORKERS }, (_, worker) => work(worker)));
  }

  /** Resolves after `count` more acknowledged additions. */
  more(count: number): Promise<void> {
    const enough = this.acknowledged.length + count;
    return until('more is acknowledged', () => this.acknowledged.length >= enough || undefined, 60_000).then(
      () => undefined,
    );
  }

  abandon(): void {
    this.#isStopped = true;
  }

  async stop(): Promise<void> {
    this.abandon();
    await this.#done;
  }
}

it(
  'a rolling upgrade of three nodes under load switches versions once, loses and repeats nothing, and cannot be reverted',
  { tags: 'long', timeout: 300_000 },
  async () => {
    for (const build of ['v1', 'v2']) await bundleProgram(`${build}/node.ts`);
    const peers = await freePeers(IDS);
    const start = (id: string, build: Build): UpgradedNode => {
      const node = new UpgradedNode(build, { id, dataDir: join(directory, id), peers });
      nodes.set(id, node);
      return node;
    };
    const getNode = (id: string): UpgradedNode => nodes.get(id)!;
    const client = async (): Promise<Cluster> => {
      const cluster = await connect(Object.values(peers));
      clusters.push(cluster);
      return cluster;
    };
    await Promise.all(IDS.map((id) => start(id, 'v1').line('STARTED')));
    const [old, modern] = [await client(), await client()];
    const adding = new Load(new FirstClient(old, 'ledger'));
    load = adding;
    const ledger = new SecondClient(modern, 'ledger');
    await adding.more(50);

    // The new version is unavailable until all nodes have it, whichever node leads.
    for (const [at, id] of IDS.entries()) {
      await expect.poll(async () => (await modern.info()).versions).toEqual({ ledger: 1 });
      expect(await refusal(ledger.move('all', 'ann', 1))).toMatch(/Unimplemented|SchemaMismatch/);
      expect(await refusal(ledger.add('named', 1, 'ann'))).toMatch(/InvalidArgument|SchemaMismatch/);
      await getNode(id).end(at === 1 ? 'SIGKILL' : 'SIGTERM');
      await start(id, 'v2').line('STARTED');
      await adding.more(50);
    }

    for (const id of IDS) {
      const isEnded = async (): Promise<boolean> => (await getNode(id).ask('version')) === 'VERSION 2';
      await until(`${id} is at version 2`, isEnded, 60_000);
    }
    await adding.more(50);
    await expect.poll(async () => (await modern.info()).versions).toEqual({ ledger: 2 });
    expect(await ledger.add('named', 5, 'ann')).toBe(5);
    expect(await ledger.move('ann', 'bob', 2)).toBe(2);

    // A node with the old build can start neither from its log nor from its snapshot. With the new build it
    // can.
    for (const from of ['log', 'snapshot']) {
      if (from === 'snapshot') await getNode('b').ask('snapshot');
      await getNode('b').end('SIGTERM');
      const downgraded = start('b', 'v1');
      expect(await downgraded.ended()).toBe(1);
      expect(downgraded.errors).toContain('SchemaMismatch');
      expect(downgraded.errors).toContain(
        'the log contains release 2 of machine ledger with a state of version 2, while this build has Ledger at version 1',
      );
      expect(downgraded.errors).toContain('start the build that the group last ran');
      await start('b', 'v2').line('STARTED');
      await adding.more(50);
    }

    await adding.stop();
    const states = async (): Promise<readonly string[]> =>
      Promise.all(IDS.map((id) => getNode(id).ask('state')));
    let last: readonly string[] = [];
    await until('all states are equal', async () => new Set((last = await states())).size === 1, 60_000);
    expect(new Set(last).size).toBe(1);
    const additions = await ledger.additions();
    expect(adding.acknowledged.filter((id) => additions.get(id) !== 1)).toEqual([]);
    expect([...additions.values()].filter((times) => times !== 1)).toEqual([]);
    expect([...additions.keys()].filter((id) => id !== 'named' && !adding.tried.includes(id))).toEqual([]);
    expect((await ledger.sum()) + (await ledger.sum('ann')) + (await ledger.sum('bob'))).toBe(
      additions.size - 1 + 5,
    );
  },
);
