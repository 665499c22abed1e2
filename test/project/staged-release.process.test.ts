/** Deployments with more entities than one round of a build, as a developer and an operator see them. */
import { pathToFileURL } from 'node:url';
import { connect } from 'decoraft/client';
import { openSource } from 'decoraft/internal/features/replay';
import { expect, it, onTestFinished, vi } from 'vitest';
import { call } from '../rigs/swarm/feature.js';
import { freePeers, NodeProcess, until } from '../support/node-process.js';
import { Project } from './project.js';

const FILE = 'ticket.machine.ts';
const COUNT = 600;

const TICKET = `import { cmd, index, qry, ref, StateMachine } from 'decoraft';
export class Ticket extends StateMachine {
  static readonly entities = 'tickets';
  private rank = 0;
  @index byRank() { return { key: this.rank }; }
  @cmd open(rank: number): void { this.rank = rank; }
  @qry count(): number { return ref.asSystem(Ticket).byRank({ limit: 1000 }).items.length; }
}`;

const BACKFILL = `private days = 0;
  @qry getDays(): number { return this.days; }
  override migrate(old: TicketState1): Partial<TicketState2> { return { days: old.rank * 7 }; }`;

it('a list stays complete while a migration fills a field from its key', { tags: 'long' }, async () => {
  const { deploy, project, ticket } = await start();
  const types = "import type { TicketState1, TicketState2 } from './generated/ticket.state.js';";
  project.write({ [FILE]: types + TICKET.replace('@cmd', `${BACKFILL} @cmd`) });
  expect(await deploy('backfill')).not.toContain('byRank');
  expect(await ticket(2).read('getDays')).toBe(14);
  expect(await ticket(2).read('count')).toBe(COUNT);
});

it('an operator sees a blocked release, cancels, resumes and rolls it back', { tags: 'long' }, async () => {
  const { deploy, project, replay, ticket } = await start();
  const awaitStatus = (text: string) =>
    until(text, async () => (await project.decoraft('status')).includes(text));
  await ticket(599).run('open', 7);
  project.replace(FILE, '@index', '@index({ unique: true })');
  const announcement = /until these indexes are built:\n {2}Ticket.byRank\nDuplicates/;
  expect(await project.decoraft('check --against decoraft.lock.json')).toMatch(announcement);
  expect(await deploy('unique')).toMatch(announcement);
  await awaitStatus('tickets.byRank: blocked\n    "599", "7" have the same key');
  await awaitStatus('a correction of the data that blocks release 2');
  expect(await ticket(0).read('count')).toBe(COUNT);
  expect(await replay('--from tickets@2', 1)).toContain('no switch to release 2');
  project.write({ 'more.jsonl': '{ "key": "600", "rank": 600 }' });
  for (const flag of [' --dry-run --app dist/app/app.js', ''])
    await project.decoraft(`import more.jsonl --into tickets --key key${flag}`);

  const [cancel] = /(?<=To cancel: decoraft ).*/.exec(await project.decoraft('status'))!;
  expect(await project.decoraft(cancel)).toContain('cancels its switch to release 2, and keeps release 1');
  expect(await project.decoraft('rollback --force')).toContain('already runs release 1');
  expect(await project.decoraft('rollback --undo --force', 1)).toMatch(/the same key.*Not switched yet/s);

  await ticket(1).run('open', -1);
  await ticket(599).run('open', 599);
  await awaitStatus('runs release 2');
  await ticket(2).run('open', -2);
  const commands = await replay('--from tickets@2');
  expect(commands).toContain('-2)');
  expect(commands).not.toContain('-1)');
  expect(await replay('--from tickets@2 --candidate tickets@1')).toContain('No key differs');

  expect(await project.decoraft('rollback --force')).toContain('Rolled back');
  await ticket(599).run('open', 7);
  expect(await ticket(0).read('count')).toBe(COUNT + 1);
});

/** Runs the first release on one node with a continuous backup, and opens the tickets. */
async function start() {
  const project = new Project({
    [FILE]: TICKET,
    'app.ts': "export { machines } from './generated/server.js';",
  });
  const backup = pathToFileURL(project.path('backup')).href;
  const peers = await freePeers(['a']);
  const options = {
    id: 'a',
    peers,
    insecure: true,
    dataDir: project.path('data'),
    backup: { to: backup, intervalMs: 100 },
  };
  project.write({
    'node.ts': `import { startNode } from 'decoraft/server';
      import { machines } from './app.js';
      await startNode({ ...${JSON.stringify(options)}, machines });`,
  });
  vi.stubEnv('NODE_ENV', 'production');
  vi.stubEnv('DECORAFT_ADDRESSES', peers['a']);
  let node: NodeProcess | undefined;
  let app: string | undefined;
  onTestFinished(async () => {
    await node?.kill();
    vi.unstubAllEnvs();
    project.remove();
  });
  /** Returns the output of `decoraft release`. */
  async function deploy(name: string): Promise<string> {
    const output = await project.decoraft('release');
    const program = await project.bundle('node.ts', name);
    await node?.kill('SIGTERM');
    node = new NodeProcess('a', options.dataDir, peers, { program: [program] });
    node.start();
    await node.whenReady();
    return output;
  }
  async function replay(line: string, exitCode = 0): Promise<string> {
    const [, index] = /"appliedIndex": ?(\d+)/.exec(await project.decoraft('status --json'))!;
    await until('the log is uploaded', async () => {
      const { histories } = await (await openSource(backup)).readHistories('main');
      return histories.some(({ chains }) => chains.at(-1)!.end.index >= Number(index));
    });
    app ??= await project.bundle('app.ts', 'app');
    return project.decoraft(`history replay backup --app ${app} ${line}`, exitCode);
  }
  await deploy('first');
  const client = await connect([peers['a']!], { sessionTimeoutMs: 600_000 });
  onTestFinished(() => client.close());
  const ticket = (key: number) => call(client, 'tickets', String(key)).with({ timeoutMs: 60_000 });
  await Promise.all(Array.from({ length: COUNT }, (_, key) => ticket(key).run('open', key)));
  return { deploy, project, replay, ticket };
}
