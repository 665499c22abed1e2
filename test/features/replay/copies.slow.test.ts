/** A restored copy does not act, erasures reach the right clusters, and Git sees no restored or imported data. */
import { CronJobs, Elections, Locks, Queues, Semaphores } from '@decoraft/collections';
import { Cron, LeaderElection, Lock, Queue, Semaphore } from '@decoraft/collections/client';
import { connect, NamedSubscription } from 'decoraft/client';
import { Eraser } from 'decoraft/features/erasure';
import { noopLogger } from 'decoraft/internal/base';
import { machineId } from 'decoraft/internal/protocol';
import { getErasureFingerprint } from 'decoraft/internal/features/erasure';
import { openSource } from 'decoraft/internal/features/replay';
import { ClusterAdmin, entities, type NodeOptions, startNode } from 'decoraft/server';
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Workspace } from '../../../packages/cli/test/command.js';
import { Envelope } from '../../../packages/decoraft/dist/features/backup/archive/envelope.js';
import { freePeers } from '../../support/node-process.js';
import { InboxClient } from '../dump/generated/inbox.client.js';
import { Inbox } from '../dump/generated/operations.js';
import { Gateway, Script } from '../workflows/generated/operations.js';
import { ScriptClient } from '../workflows/generated/script.client.js';

const createMachines = () => ({
  inboxes: entities(Inbox),
  scripts: entities(Script),
  cron: new CronJobs(),
  elections: new Elections(),
  locks: new Locks(),
  queues: new Queues(),
  semaphores: new Semaphores(),
});

let workspace: Workspace;
let address: string;

beforeEach(async () => {
  vi.stubGlobal('createMachines', createMachines);
  workspace = new Workspace({ 'app.mjs': 'export const machines = createMachines();' }).install();
  address = (await freePeers(['a']))['a']!;
});
afterEach(() => void vi.unstubAllGlobals());

/** All clusters use one address, one after the other, and one location for their backups. */
async function start(folder: string, options: Partial<NodeOptions> = {}) {
  const gateway = new Gateway();
  const node = await startNode({
    id: 'a',
    peers: { a: address },
    dataDir: workspace.path(folder),
    machines: createMachines(),
    services: { gateway },
    backup: { to: pathToFileURL(workspace.path('bucket')).href, intervalMs: 20 },
    settings: { electionTicks: 3 },
    logger: noopLogger,
    handleSignals: false,
    ...options,
  });
  const client = await connect([address], { logger: noopLogger });
  const close = (): Promise<void> => client.close().then(() => node.close());
  onTestFinished(close);
  const inboxes = InboxClient.entities(client, 'inboxes');
  const feed = new NamedSubscription(inboxes, { name: 'feed', events: ['onReceived'], whenFull: 'refuse' });
  const listCharges = (): readonly string[] => gateway.attempts.map(({ card }) => card).toSorted();
  return { client, close, feed, inboxes, listCharges, node };
}

async function decoraft(line: string): Promise<string> {
  const { code, errors, output } = await workspace.run(...line.split(' '));
  return `${code}: ${output}${errors}`;
}

const operate = (line: string): Promise<string> => decoraft(`${line} --addresses ${address}`);

const restore = (line: string): Promise<string> =>
  decoraft(`backup restore ${line} --id a --address ${address} --app app.mjs`);

const listFiles = (folder: string): readonly string[] =>
  readdirSync(workspace.path(folder), { recursive: true, encoding: 'utf8' }).toSorted();

async function listHistories(): Promise<readonly string[]> {
  const { histories } = await (await openSource(workspace.path('bucket'))).readHistories('main');
  return histories.map(({ id }) => id);
}

async function erase(key: string): Promise<void> {
  const admin = new ClusterAdmin({ addresses: [address] });
  await new Eraser(admin, { machine: 'inboxes', key }).erase().finally(() => admin.close());
}

describe('a copy', () => {
  it('reaches the outside in no way until an operator resumes all of it', async () => {
    const original = await start('original');
    await original.feed.create();
    await original.inboxes.get('ada').receive('news');
    await new Queue<string>(original.client, 'queues', 'mail').enqueue('letter');
    await operate('machine pause scripts');
    await ScriptClient.entities(original.client, 'scripts').get('17').start(['charge', 'restored']);
    await operate('backup create --to nightly');
    await original.close();
    const uploaded = listFiles('bucket');

    expect(await restore('nightly --to copy --erasures none')).toMatch(/^0: .*This is a copy/s);
    const { client, feed, inboxes, listCharges } = await start('copy', {
      machines: { ...createMachines(), later: entities(Script) },
      groups: { far: () => ({ machines: { scripts: entities(Script) } }) },
    });
    await ScriptClient.entities(client, 'later').get('1').start(['charge', 'later machine']);
    await ScriptClient.entities(client.group('far'), 'scripts').get('1').start(['charge', 'later group']);
    const done = new Set<string>();
    const stop = new AbortController();
    onTestFinished(() => stop.abort());
    const { signal } = stop;
    const cron = new Cron(client, 'cron');
    await cron.schedule('report', '0 0 1 1 *', () => done.add('cron')).ready;
    await cron.trigger('report');
    const workers = [
      feed.consume(() => done.add('export'), { signal }),
      new Queue(client, 'queues', 'mail').consume(() => done.add('queue'), { signal }),
      new Lock(client, 'locks', 'printer').acquire().then(() => done.add('lock')),
      new Semaphore(client, 'semaphores', 'api', { permits: 1 }).acquire().then(() => done.add('semaphore')),
      new LeaderElection(client, 'elections', 'job').campaign().then(() => done.add('election')),
    ];
    await expect(new Lock(client, 'locks', 'other').tryAcquire()).rejects.toThrow('restored copy');
    // The waiting workers do not delay the other commands of their connection.
    await inboxes.get('ada').post('bob', 'message');
    expect(await operate('machine pause --all')).toMatch(/^0: /);
    expect(await inboxes.get('bob').read()).toEqual([]);
    for (const machine of ['cron', 'inboxes', 'later', 'queues', 'scripts'])
      expect(await operate(`machine resume ${machine}`)).toMatch(/^0: /);
    await expect.poll(() => inboxes.get('bob').read()).toHaveLength(1);
    const status = await operate('status');
    expect(status).toMatch(/restored copy.*machine resume --all/);
    expect(status).not.toContain('Healthy');
    expect([...done, ...listCharges()]).toEqual([]);
    expect(listFiles('bucket')).toEqual(uploaded);

    await operate('machine resume --all');
    await expect.poll(listCharges).toEqual(['later group', 'later machine', 'restored']);
    await expect.poll(() => [...done].toSorted().join()).toBe('cron,election,export,lock,queue,semaphore');
    await expect.poll(() => listFiles('bucket').length).toBeGreaterThan(uploaded.length);
    expect(await operate('status')).not.toContain('copy');
    stop.abort();
    await Promise.all([...workers, cron.stop()]);
  });

  it('from a dump hands out no work while its machines are paused', async () => {
    const original = await start('original');
    await new Queue<string>(original.client, 'queues', 'mail').enqueue('letter');
    await operate('dump queues --to monday --app app.mjs');
    await original.close();

    const { client } = await start('test');
    await operate('machine pause --all');
    expect(await operate('import monday')).toMatch(/^0: /);
    const queue = new Queue(client, 'queues', 'mail');
    await expect(queue.receive()).rejects.toThrow('queues is paused');
    await operate('machine resume --all');
    expect(await queue.receive()).toHaveLength(1);
  });
});

describe('an erasure', () => {
  const USERS = ['ada', 'bob', 'cy', 'di', 'eve'];

  /** Leaves a stopped cluster with both kinds of backups. Returns the ID of its continuous history. */
  async function startProduction(): Promise<string> {
    const { close, inboxes } = await start('production');
    for (const user of USERS) await inboxes.get(user).receive('private');
    await operate('backup create --to nightly');
    await expect.poll(listHistories).toHaveLength(1);
    await erase('ada');
    await close();
    return (await listHistories())[0]!;
  }

  async function eraseIn(folder: string, user: string, options?: Partial<NodeOptions>): Promise<void> {
    const { close, inboxes } = await start(folder, options);
    await inboxes.get(user).receive('private');
    await erase(user);
    await close();
  }

  /** Returns the users that a dump of a source has. */
  async function listUsers(source: string): Promise<string> {
    const name = crypto.randomUUID();
    expect(await decoraft(`dump inboxes --to ${name} --app app.mjs --from ${source}`)).toMatch(/^0: /);
    return USERS.filter((user) => workspace.read(`${name}/inboxes.jsonl`).includes(`"${user}"`)).join();
  }

  it('applies to its cluster and to those that it has replaced, and to no other', async () => {
    const production = await startProduction();
    await restore('nightly --to second --erasures bucket --replace');
    await restore('second --to third --erasures bucket --replace');
    const plan = await decoraft(`member force-new-cluster third --id a --address ${address}`);
    expect(await decoraft(/member force-new-cluster .*--token \w+/.exec(plan)![0])).toMatch(/^0: /);
    await eraseIn('third', 'bob');
    await restore('nightly --to practice --erasures bucket');
    await eraseIn('practice', 'cy');
    await restore('practice --to next-practice --erasures none --replace');
    await eraseIn('next-practice', 'di');
    const to = pathToFileURL(workspace.path('bucket')).href;
    await eraseIn('stranger', 'eve', { backup: { to, key: 'a-key-that-production-does-not-have' } });

    expect(await listUsers(`bucket --cluster ${production}`)).toBe('cy,di,eve');
    expect(await listUsers('nightly --erasures bucket')).toBe('cy,di,eve');
    expect(await restore(`bucket --cluster ${production} --to again`)).toMatch(/^0: .*erased again: 1\./s);
    expect(await listUsers('again --erasures none')).toBe('cy,di,eve');

    // The records outlive the histories.
    for (const folder of workspace.list('bucket/main'))
      if (folder !== 'erasures') workspace.remove(`bucket/main/${folder}`);
    expect(await listUsers('nightly --erasures bucket')).toBe('cy,di,eve');
  });

  it('of 1.0.0-rc.5 applies to all clusters', async () => {
    await startProduction();
    const [record = ''] = workspace.list('bucket/main/erasures');
    const timeMs = Number.parseInt(record);
    // The name is a part of the checksum, so the record is written under the name that the old version gave it.
    const name = `main/erasures/${String(timeMs).padStart(16, '0')}-${'ab'.repeat(16)}.erasure`;
    const data = Buffer.from(
      JSON.stringify([getErasureFingerprint({ machine: machineId('inboxes'), key: 'eve' })]),
    );
    await writeFile(workspace.path(`bucket/${name}`), new Envelope([]).wrap(name, Readable.from([data])));
    expect(await listUsers('nightly --erasures bucket')).toBe('bob,cy,di');
  });

  it('cannot be forgotten: a source without records needs those of its own cluster, or `none`', async () => {
    const elsewhere = { backup: { to: pathToFileURL(workspace.path('other')).href } };
    await eraseIn('stranger', 'eve', elsewhere);
    await startProduction();
    for (const source of ['nightly', 'production'])
      expect(await restore(`${source} --to new`)).toMatch(
        /^1: .*may have data that was erased later.*--erasures none/,
      );
    for (const recorder of ['nightly', 'other', 'production'])
      expect(await restore(`nightly --to new --erasures ${recorder}`)).toMatch(
        /^1: .*is not a continuous backup of/,
      );
    expect(workspace.has('new')).toBe(false);
    expect(await listUsers('nightly --erasures none')).toBe(USERS.join());

    const running = await start('production');
    expect(await listUsers(`nightly --addresses ${address}`)).toBe('bob,cy,di,eve');
    await running.close();
    await start('stranger', elsewhere);
    expect(await operate('dump --to wrong --app app.mjs --from nightly')).toMatch(/^1: .*erased later/s);
  });
});

it('no command leaves the data of users to Git or to an image, under any name', async () => {
  workspace.git('init');
  workspace.write('.dockerignore', 'backups/\nnode_modules');
  workspace.write('src/index.ts', '');
  const { inboxes } = await start('unused', { dataDir: ':memory:' });
  await inboxes.get('ada').receive('private');
  await expect.poll(() => workspace.has('bucket/main')).toBe(true);
  expect(await operate('dump --to src/monday --app app.mjs')).toMatch(/^0: /);
  expect(await operate('dump --to src/all[1].duckdb --app app.mjs')).toMatch(/^0: /);
  expect(await operate('erase inboxes/ada --export src/ada.txt')).toMatch(/^0: /);
  expect(await operate('backup create --to nightly')).toMatch(/^0: /);
  for (const folder of ['look', 'backups/look'])
    expect(await restore(`nightly --to ${folder} --erasures none`)).toMatch(/^0: /);

  const untracked = execFileSync('git', ['ls-files', '--others', '--exclude-standard'], {
    cwd: workspace.root,
  });
  expect(String(untracked)).toBe('.dockerignore\napp.mjs\nnode_modules\nsrc/index.ts\n');
  expect(workspace.read('.dockerignore')).toBe(
    'backups/\nnode_modules\n/src/monday\n/src/all\\[1].duckdb\n/src/ada.txt\n/nightly\n/look\n',
  );
});
