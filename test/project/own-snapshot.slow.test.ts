/** A single machine whose `snapshot()` forgets to convert one kind of value. */
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { startNode } from 'decoraft/server';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { freePeers } from '../support/node-process.js';
import { VirtualCluster } from '../support/virtual-cluster.js';
import { buildProgram, deploy, type Program } from './deployment.js';
import { Project } from './project.js';

const FILE = 'pages.machine.ts';
const PAGES = `import { cmd, StateMachine } from 'decoraft';
class Link { constructor(readonly text: string) {} }
const descend = (): unknown[] => [descend()];
export class Pages extends StateMachine {
  private items: unknown[] = [];
  override snapshot(): unknown[] { return this.items.includes('endless') ? descend() : this.items; }
  override restore(saved: unknown[]): void {
    if (saved.includes('unreadable')) throw new Error('cannot read it');
    this.items = saved;
  }
  @cmd add(text: string): void { this.items.push(text === 'link' ? new Link(text) : text); }
  @cmd describe(): string { return 'old: ' + JSON.stringify(this.items.slice(1)); }
}`;

const PROGRAM = `import { Pages } from './generated/operations.js';
import { PagesClient } from './generated/pages.client.js';
export const createMachines = () => ({ pages: new Pages() });
export const open = (cluster) => new PagesClient(cluster, 'pages');`;

interface Pages {
  add(text: string): Promise<void>;
  describe(): Promise<string>;
}

/** Commands do not test the hooks of a state with this text. */
const LARGE = 'x'.repeat(20_000);
let project: Project;
let faulty: Program<Pages>;
let corrected: Program<Pages>;

beforeAll(async () => {
  vi.stubEnv('NODE_ENV', 'production');
  vi.stubEnv('DECORAFT_INSECURE', 'true');
  project = new Project({ [FILE]: PAGES, 'program.ts': PROGRAM });
  faulty = await buildProgram(project, 'faulty');
  project.replace(
    FILE,
    "includes('endless') ? descend() : this.items",
    'map((item): unknown => item instanceof Link ? item.text : item)',
  );
  project.replace(FILE, 'old: ', 'new: ');
  corrected = await buildProgram(project, 'corrected');
});

afterAll(() => {
  vi.unstubAllEnvs();
  project.remove();
});

it.each([
  ['link', 'InvalidArgument'],
  ['unreadable', 'Internal'],
  ['endless', 'ResourceExhausted'],
])('refuses a command whose state the hooks cannot save, also after a restart: %s', async (text, code) => {
  const { cluster, pages } = await startWith('first', 'second');
  await expect(cluster.during(pages.add(text))).rejects.toMatchObject({ code });
  await cluster.during(cluster.node('a').takeSnapshot());
  const restarted = await deploy(cluster, faulty);
  await expect(cluster.during(restarted.add(text))).rejects.toMatchObject({ code });
  expect(await cluster.during(restarted.describe())).toBe('old: ["second"]');
});

it.each(['link', 'endless'])(
  'switches to a corrected release although the old snapshot() fails: %s',
  async (text) => {
    const { cluster } = await startWith(LARGE, text);
    const pages = await deploy(cluster, corrected);
    await cluster.pass(5_000);
    expect(await cluster.during(pages.describe())).toBe(`new: ["${text}"]`);
  },
);

it('does not let a correction save the empty value of a renamed field', async () => {
  const { cluster } = await startWith(LARGE, 'link');
  project.replace(FILE, 'items', 'links');
  const pages = await deploy(cluster, await buildProgram<Pages>(project, 'renamed'));
  await cluster.pass(5_000);
  expect(await cluster.during(pages.describe())).toBe('old: [{"text":"link"}]');
});

it('`decoraft status` fails until a snapshot succeeds', async () => {
  const peers = await freePeers(['a']);
  vi.stubEnv('DECORAFT_ADDRESSES', peers['a']);
  const options = { id: 'a', peers, dataDir: project.path('data'), logger: noopLogger, handleSignals: false };
  let node = await startNode({ ...options, machines: faulty.createMachines() });
  await using _ = { [Symbol.asyncDispose]: () => node.close() };
  await using client = await connect([peers['a']!]);
  for (const text of [LARGE, 'link']) await faulty.open(client).add(text);
  await project.decoraft('upgrades hold');
  await node.close();
  node = await startNode({ ...options, machines: corrected.createMachines() });
  await faulty.open(client).describe();
  await expect(node.raft.takeSnapshot()).rejects.toThrow('Link');
  expect(await project.decoraft('status', 1)).toContain('Degraded: on a, snapshots fail');
  await project.decoraft('upgrades release');
  await expect.poll(() => project.decoraft('status')).toContain('Healthy');
});

async function startWith(...texts: readonly string[]) {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  const pages = await deploy(cluster, faulty);
  for (const text of texts) await cluster.during(pages.add(text));
  return { cluster, pages };
}
