/**
 * Each edit has a copy of the shop in one project. All copies run in one cluster of real processes: as a single
 * machine, and as entities of a split group.
 */
import { type Cluster, connect } from 'decoraft/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { MOVES, STAYS } from '../features/split/support.js';
import { freePeers, NodeProcess, until } from '../support/node-process.js';
import { type Edit, EDITS, type Replacement } from './edits.js';
import { Project } from './project.js';
import { AUDIT, CHARGE, SHOP } from './shop.js';

interface Shop {
  buy(buyer: string, count: number): Promise<number>;
  hold(): Promise<void>;
  statement(): Promise<{ sum: number; sales: number; waits: boolean }>;
}

interface Clients {
  listShops(cluster: Cluster, name: string, keys: readonly string[]): Shop[];
  getReceived(cluster: Cluster): Promise<number>;
}

const ROWS = EDITS.map((edit, at) => ({ ...edit, folder: `shop${at}` }));

/** SIGUSR2 makes the node print its replicas. */
const NODE = `import { entities, startNode } from 'decoraft/server';
import { Audit } from './generated/operations.js';
${ROWS.map(({ folder }) => `import { Shop as ${folder} } from './${folder}/generated/operations.js';`).join('\n')}
const [id, dataDir, peers] = process.argv.slice(2);
const machines = { audit: new Audit(), ${ROWS.map(({ folder }) => `${folder}: new ${folder}(), ${folder}s: entities(${folder})`).join()} };
process.env.NODE_ENV = 'production';
const node = await startNode({ id, dataDir, peers: JSON.parse(peers), machines, placement: {}, insecure: true });
const describe = ({ appliedIndex, group, releases, stateHash }) => ({ appliedIndex, group, releases, stateHash });
process.on('SIGUSR2', () => console.log('replicas', JSON.stringify([...node.groups.keys()].sort().map((name) => describe(node.groups.get(name))))));
`;

const CLIENTS = `import { AuditClient } from './generated/audit.client.js';
import { ShopClient } from './shop0/generated/shop.client.js';
const options = { consistency: 'linearizable', timeoutMs: 60_000 };
export const getReceived = (cluster) => new AuditClient(cluster, 'audit', options).getReceived();
export const listShops = (cluster, name, keys) => [
  new ShopClient(cluster, name, options),
  ...keys.map((key) => ShopClient.entities(cluster, name + 's', options).get(key)),
];
`;

let project: Project;
let clients: Clients;
let refusals: string;
const builds = { before: '', after: '' };

function change(select: (row: Edit) => readonly Replacement[] | undefined): void {
  for (const row of ROWS)
    for (const [before, after, file = 'shop.machine.ts'] of select(row) ?? [])
      project.replace(`${row.folder}/${file}`, before, after);
}

beforeAll(async () => {
  const shops = ROWS.flatMap(({ folder }) =>
    Object.entries(SHOP).map(([file, text]) => [`${folder}/${file}`, text]),
  );
  project = new Project({
    ...Object.fromEntries(shops),
    'audit.machine.ts': AUDIT,
    'node.ts': NODE,
    'clients.ts': CLIENTS,
  });
  await project.decoraft('release');
  builds.before = await project.bundle('node.ts', 'before');
  clients = (await import(await project.bundle('clients.ts', 'clients'))) as Clients;
  change(({ changes }) => changes);
  refusals = await project.decoraft('generate', 1);
  change(({ refusal }) => refusal?.fix);
  const lines = (await project.decoraft('release')).split('\n');
  for (const { folder } of ROWS.filter(({ isHarmless }) => isHarmless))
    expect(lines.find((line) => line.includes(` ${folder}/`)) ?? '').not.toMatch(/changes /);
  await project.decoraft('release --check');
  builds.after = await project.bundle('node.ts', 'after');
}, 600_000);

afterAll(() => project.remove());

it.for(ROWS)('the generator accepts $name, or says what to do', { tags: 'long' }, ({ folder, refusal }) => {
  const problems = refusals.split(/^(?=\S)/m).filter((problem) => problem.startsWith(`${folder}/`));
  expect(problems.map((problem) => problem.split(/\s+/)[1])).toEqual(refusal ? [refusal.code] : []);
  expect(problems.join()).toContain(refusal?.advice ?? '');
});

/** Three nodes, and the results that they have acknowledged. */
class Deployment {
  nodes: NodeProcess[] = [];
  cluster!: Cluster;
  shops: { readonly folder: string; readonly shop: Shop; readonly charges: number[] }[] = [];
  #peers!: Record<string, string>;

  async start(): Promise<void> {
    this.#peers = await freePeers();
    project.remove('data');
    await this.restart(builds.before, 'SIGKILL', 'abc');
    await project.decoraft(`group split main --timeout 120 --addresses ${this.#peers['a']}`);
    this.cluster = await connect(Object.values(this.#peers), { sessionTimeoutMs: 60_000 });
    this.shops = ROWS.flatMap(({ folder }) =>
      clients.listShops(this.cluster, folder, [STAYS, MOVES]).map((shop) => ({ folder, shop, charges: [] })),
    );
  }

  async restart(build: string, signal: NodeJS.Signals, ids: string): Promise<void> {
    await Promise.all(this.nodes.filter(({ id }) => ids.includes(id)).map((node) => node.kill(signal)));
    const started = Array.from(
      ids,
      (id) => new NodeProcess(id, project.path(`data/${id}`), this.#peers, { program: [build] }),
    );
    this.nodes = [...this.nodes.filter(({ id }) => !ids.includes(id)), ...started];
    for (const node of started) node.start();
    for (const node of started) await node.whenReady();
  }

  async buy(): Promise<void> {
    await Promise.all(this.shops.map(async ({ charges, shop }) => charges.push(await shop.buy('ada', 2))));
  }

  /** Returns the three replicas of each node. */
  listReplicas() {
    return Promise.all(
      this.nodes.map(async (node) => {
        const { length } = node.output;
        node.signal('SIGUSR2');
        const line = await until('the node has printed its replicas', () => {
          node.assertRunning();
          return /replicas (\[.*\])\n/.exec(node.output.slice(length))?.[1];
        });
        return JSON.parse(line) as {
          appliedIndex: number;
          releases: Record<string, number>;
          stateHash: string;
        }[];
      }),
    );
  }

  async close(): Promise<void> {
    await this.cluster?.close();
    for (const node of this.nodes) await node.kill();
  }
}

/** Each sells a third time while the old code is active. */
const WAYS: Readonly<Record<string, (deployment: Deployment) => Promise<void>>> = {
  async 'a clean restart'(deployment) {
    await deployment.buy();
    await deployment.restart(builds.after, 'SIGTERM', 'abc');
  },
  async 'kill -9'(deployment) {
    await deployment.buy();
    await deployment.restart(builds.after, 'SIGKILL', 'abc');
  },
  async 'a rolling update'(deployment) {
    await deployment.restart(builds.after, 'SIGTERM', 'a');
    await Promise.all([deployment.buy(), deployment.restart(builds.after, 'SIGTERM', 'b')]);
    await deployment.restart(builds.after, 'SIGTERM', 'c');
  },
};

describe('after a rolling update', { tags: 'long' }, () => defineTests('a rolling update'));
describe.each(['a clean restart', 'kill -9'])('after %s', { tags: 'long' }, defineTests);

function defineTests(way: string): void {
  const deployment = new Deployment();

  beforeAll(async () => {
    await deployment.start();
    // Its timer repeats until the fourth sale.
    await Promise.all(deployment.shops.map(({ shop }) => shop.hold()));
    await deployment.buy();
    await deployment.buy();
    await WAYS[way]!(deployment);
    await until('all parts have switched', async () => {
      const replicas = (await deployment.listReplicas()).flat();
      return (
        replicas.length === 9 && replicas.every(({ releases }) => releases[`${ROWS.at(-1)!.folder}s`] === 2)
      );
    });
    await deployment.buy();
  }, 600_000);

  afterAll(() => deployment.close());

  it.for(ROWS)('$name keeps every acknowledged result', async ({ charge = CHARGE, folder }) => {
    for (const { charges, shop } of deployment.shops.filter((each) => each.folder === folder)) {
      expect(charges).toEqual([CHARGE, CHARGE, CHARGE, charge]);
      await expect.poll(() => shop.statement()).toEqual({ sum: 3 * CHARGE + charge, sales: 4, waits: false });
    }
  });

  it('every message has arrived once, and the replicas are equal', async () => {
    const sum = deployment.shops.flatMap(({ charges }) => charges).reduce((one, other) => one + other);
    await expect.poll(() => clients.getReceived(deployment.cluster)).toBe(sum);
    const [first, ...others] = await until('all have applied the same entries', async () => {
      const nodes = await deployment.listReplicas();
      return (
        new Set(nodes.map((replicas) => replicas.map(({ appliedIndex }) => appliedIndex).join())).size ===
          1 && nodes
      );
    });
    expect(others).toEqual([first, first]);
  });
}
