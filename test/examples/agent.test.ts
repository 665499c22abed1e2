import type { Workflow } from 'decoraft/workflows';
import { createSecret, createToken, entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, expectTypeOf, it, onTestFinished } from 'vitest';
import { AgentClient } from '../../examples/agent/src/generated/agent.client.js';
import { Agent, Reader, Tools } from '../../examples/agent/src/generated/operations.js';
import { freePeers } from '../support/node-process.js';
import { VirtualCluster } from '../support/virtual-cluster.js';

const EXAMPLE = fileURLToPath(new URL('../../examples/agent/', import.meta.url));
const HOUR_MS = 3_600_000;
const DENIED = 'PermissionDenied';
/** A node reads 1,000 tickets for minutes on a busy computer. */
const SLOW_POLL = { interval: 1_000, timeout: 800_000 };

it('the agent has at most 150 lines', () => {
  const names = readdirSync(join(EXAMPLE, 'src')).filter((name) => name.endsWith('.ts'));
  const text = names.map((name) => readFileSync(join(EXAMPLE, 'src', name), 'utf8')).join('');
  expect(text.trimEnd().split('\n').length).toBeLessThanOrEqual(150);
});

it('is a Workflow for the compiler, as Workflow.starterOnly requires', () => {
  expectTypeOf<Agent>().toExtend<Workflow>();
});

it('awaits its children, and shows its progress in a query', async () => {
  const { agent, listReaders } = await startAgent();
  expect(agent.progress()).toMatchObject({ notes: ['1 of 3 tickets'], draft: expect.any(Object) });
  expect(listReaders('completed')).toHaveLength(3);
});

it.each([
  [true, 'published', ['1 of 3 tickets are about refunds.']],
  [false, 'rejected', []],
  [undefined, 'not approved in time', []],
])('races a decision against a deadline: %s', async (isApproved, note, texts) => {
  const { agent, agents, published } = await startAgent();
  await agents.$advanceAsync(HOUR_MS - 1);
  if (isApproved !== undefined) agent.decide(agent.progress().draft!.id, isApproved);
  await agents.$advanceAsync(1);
  expect([agent.progress().notes[1], published]).toEqual([note, texts]);
});

it('continues as new on the next day', async () => {
  const { agent, agents } = await startAgent();
  const { id } = agent.progress().draft!;
  await agents.$advanceAsync(25 * HOUR_MS);
  expect(agent.progress()).toMatchObject({ notes: ['1 of 3 tickets'], draft: expect.any(Object) });
  expect(() => agent.decide(id, true)).toThrow('not waiting');
});

it('does not apply a repeated approval to the next draft', async () => {
  const { agent, agents, published } = await startAgent();
  const { id } = agent.progress().draft!;
  agents.$principal = undefined;
  // The pause lets both signals arrive before the code continues.
  agent.manage('pause');
  agent.decide(id, true);
  agent.decide(id, true);
  agent.manage('resume');
  await agents.$advanceAsync(25 * HOUR_MS);
  expect([agent.progress().notes[1], published.length]).toEqual(['not approved in time', 1]);
});

it('limits the work of a model that never finishes', async () => {
  const { agent, listReaders } = await startAgent({ chooseTool: async () => ({ tool: 'read' }) });
  expect([agent.progress().notes.length, listReaders('completed').length]).toEqual([10, 3]);
});

it('runs 50 children at a time, and terminates them with their parent', { tags: 'slow' }, async () => {
  const { agent, agents, listReaders } = await startAgent({
    listTickets: async () => [...Array(60).keys()],
    fetchTicket: () => new Promise(() => undefined),
  });
  expect(listReaders('running')).toHaveLength(50);
  agent.terminate();
  await agents.$advanceAsync();
  expect([listReaders('running').length, listReaders('terminated').length]).toEqual([0, 50]);
});

it('a hostile user cannot read, approve or stop an agent, or start further runs', async () => {
  const { agent, agents } = await startAgent();
  const { id } = agent.progress().draft!;
  agents.$principal = { id: 'eve', roles: [] };
  for (const call of [agent.progress, agent.args, agent.cancel, agent.terminate])
    expect(call).toThrow(DENIED);
  expect(() => agent.decide(id, true)).toThrow(DENIED);
  expect(() => agents.get('eve-2').start('refunds')).toThrow(DENIED);
  expect(() => agents.$receivers.readers.get('eve').start(1, 'refunds')).toThrow(DENIED);
  agents.get('eve').start('x'.repeat(101));
  expect(agents.get('eve').status()).toMatchObject({ state: 'failed' });
});

it('runs on a node for a user with the default quotas', { tags: 'slow' }, () => readAsUser(8));

it('fans out to 1,000 children for such a user', { tags: 'long', timeout: 900_000 }, () => readAsUser(1_000));

it(
  'the program continues after kill -9, and publishes its report',
  { tags: 'long', timeout: 900_000 },
  async () => {
    const cwd = mkdtempSync(join(tmpdir(), 'decoraft-agent-'));
    onTestFinished(() => rmSync(cwd, { recursive: true }));
    const args = [join(EXAMPLE, 'dist/main.js'), ...Object.values(await freePeers(['a']))];
    for (const lastLine of ['The agent is running', 'Published: 125 of 1000 tickets']) {
      const child = spawn(process.execPath, args, { cwd, stdio: ['pipe', 'pipe', 'inherit'] });
      const exited = once(child, 'exit');
      let output = '';
      child.stdout.on('data', (text) => {
        output += text;
        if (output.endsWith('(y/n) ')) child.stdin.write('y\n');
      });
      try {
        await expect.poll(() => output, SLOW_POLL).toContain(lastLine);
        const [url = ''] = /http:[^,\s]+/.exec(output) ?? [];
        expect(await (await fetch(url)).text()).toContain('<title>Decoraft console');
      } finally {
        child.kill('SIGKILL');
        await exited;
      }
    }
  },
);

/** Starts the agent of Ada with three tickets. After `listReaders`, no roles are checked any more. */
async function startAgent(overrides: Partial<Tools> = {}) {
  const published: string[] = [];
  const fakes = {
    listTickets: async () => [0, 1, 2],
    publish: async (text: string) => void published.push(text),
  };
  const agents = testMachine(entities(Agent), {
    principal: { id: 'ada', roles: [] },
    receivers: { readers: entities(Reader) },
    services: { tools: Object.assign(new Tools(), fakes, overrides) },
  });
  const listReaders = (state: 'running' | 'completed' | 'terminated') => {
    agents.$principal = undefined;
    return agents.$receivers.readers.byState({ prefix: [state], limit: 100 }).items;
  };
  const agent = agents.get('ada');
  agent.start('refunds');
  await agents.$advanceAsync();
  return { agent, agents, listReaders, published };
}

/** Work takes no virtual time, so `workMs` hardly applies here. `workflows/pacing.test.ts` covers it. */
async function readAsUser(count: number): Promise<void> {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  const machines = { agents: entities(Agent), readers: entities(Reader) };
  const tools = Object.assign(new Tools(), { listTickets: async () => [...Array(count).keys()] });
  const secret = createSecret();
  await cluster.startNode('a', { peers: { a: cluster.address('a') }, secret, machines, services: { tools } });
  const client = await cluster.connect({ token: await createToken({ secret, id: 'ada' }) });
  const agent = AgentClient.entities(client, 'agents').get('ada');
  await cluster.during(agent.start('refunds'));
  const readNotes = async () => (await cluster.during(agent.progress())).notes;
  for (let second = 0; second < 300 && (await readNotes()).length === 0; second++) await cluster.pass(1_000);
  expect(await readNotes()).toEqual([`${count / 8} of ${count} tickets`]);
}
