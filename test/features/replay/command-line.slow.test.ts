import { noopLogger, systemClock } from 'decoraft/internal/base';
import { connect } from 'decoraft/client';
import { createSecret, createToken, entities, startNode, takeBackup } from 'decoraft/server';
import { readFileSync, writeFileSync } from 'node:fs';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Workspace } from '../../../packages/cli/test/command.js';
import { snapshotDirectory } from '../../../packages/cli/test/node-directory.js';
import { Room } from '../../toolkit/state-machine/entities/generated/operations.js';
import { RoomClient } from '../../toolkit/state-machine/entities/generated/room.client.js';
import { freePeers } from '../../support/node-process.js';
import { createCounter, createMachines, getHistory, saveBucket } from './history.js';

/** Node loads these modules itself, and cannot import the TypeScript of the tests. */
const FILES = {
  'node.mjs': `import { startNode } from 'decoraft/server';
await startNode(globalThis.createBuild('node'));
throw new Error('the program continued');`,
  'other.mjs': `export const { machines, groups } = globalThis.createBuild('other');`,
  'broken.mjs': `throw new Error('no database');`,
};

let recorded: Awaited<ReturnType<typeof getHistory>>;

beforeAll(async () => {
  recorded = await getHistory();
  return () => vi.unstubAllGlobals();
});

function createWorkspace(builds: Partial<Record<'node' | 'other', () => object>> = {}) {
  const workspace = new Workspace(FILES).install();
  saveBucket(recorded.bucket, workspace.path('backup'));
  vi.stubGlobal('createBuild', (name: 'node' | 'other') => (builds[name] ?? createMachines)());
  const run = (...args: string[]) => workspace.run(...args, '--app', 'node.mjs');
  async function replay(...args: string[]): Promise<string[]> {
    const { code, errors, output } = await run('history', 'replay', ...args);
    expect(code, errors).toBe(0);
    return output.trimEnd().split('\n');
  }
  return { workspace, run, replay };
}

const getIndex = (line = ''): string => line.split(' ')[0]!;

describe('decoraft history replay', () => {
  it('lists each command once, with timers and failures, and selects by text, index and time', async () => {
    const { replay } = createWorkspace();
    const all = await replay('backup');
    expect(all).toContainEqual(
      expect.stringMatching(/^\d+ {2}1970-\S+Z {2}timer {2}rooms.post\('room-\d', 'reminder'\) → \d+$/),
    );
    expect(all).toContainEqual(
      expect.stringMatching(/session \d+ {2}rooms.post\('room-\d', 'forbidden'\) ✕ .*not in this room/),
    );
    const adds = await replay('backup', '--group', 'main', '--grep', 'COUNTER.add');
    const values = adds.map((line) => Number(line.split(' → ')[1]));
    expect(values).toEqual(values.map((_, at) => values[0]! + at));
    const range = ['--from', getIndex(adds[10]), '--before', getIndex(adds[20]), '--grep', 'counter'];
    expect(await replay('backup', '--group', 'main', ...range)).toEqual(adds.slice(10, 20));
    const time = adds[20]!.split('  ')[1]!;
    expect(await replay('backup', '--from', time, '--at', time)).toEqual(
      all.filter((line) => line.includes(time)),
    );
    const [first = ''] = await replay('backup', '--group', 'orders', '--json');
    expect(JSON.parse(first)).toMatchObject({
      command: 'counter.add',
      args: [1],
      result: expect.any(Number),
    });
  });

  it('prints the result of a query before an entry, in the version of that time', async () => {
    const { replay, run } = createWorkspace();
    const line = (await replay('backup', '--grep', 'counter.add'))[15]!;
    const value = Number(line.split(' → ')[1]);
    expect(await replay('backup', '--before', getIndex(line), '--get', 'counter.current')).toEqual([
      `${value - 1}`,
    ]);
    for (const moment of [['--before', '40'], []])
      expect(await replay('backup', ...moment, '--get', 'accounts.getBalance', 'unused')).toEqual(['100']);
    const command = await run('history', 'replay', 'backup', '--get', 'counter.add', '1');
    expect(command).toMatchObject({ code: 2, errors: expect.stringContaining('counter.current(): number') });
  });

  it('finds no difference for the same build', async () => {
    const { replay } = createWorkspace();
    const [checked] = await replay('backup', '--check');
    expect(
      Number(/(\d+) comparisons with the cluster found no difference/.exec(checked!)?.[1]),
    ).toBeGreaterThan(10);
    expect(await replay('backup', '--against', 'other.mjs')).toEqual([
      expect.stringMatching(/Both builds give the same.*main/),
      expect.stringMatching(/Both builds give the same.*orders/),
    ]);
  });

  it('names the first command whose result differs in another build', async () => {
    // No comparison of states is in flight during this call, so its digest covers only its own entry.
    const node = () => createMachines(createCounter((amount, value) => (value === 35 ? 2 : amount)));
    const { run } = createWorkspace({ node });
    const { code, output } = await run('history', 'replay', 'backup', '--against', 'other.mjs');
    expect(output).toMatch(
      /entry (\d+), in a result.\nThis build:\n {2}\1 .*add\(1\) → 37\nother.mjs:\n {2}\1 .*add\(1\) → 36\n/,
    );
    expect(code).toBe(1);
    const checked = await run('history', 'replay', 'backup', '--check');
    // The seeded history decides whether that entry has further commands.
    expect(checked.errors).toMatch(
      new RegExp(
        `counter.add( or rooms.post)? in ${/entry \d+/.exec(output)![0]} differed from its first run`,
      ),
    );
    const unchecked = await run('history', 'replay', 'backup', '--ignore-hashes');
    expect(unchecked.output).toContain('add(1) → 38');
    expect(unchecked.errors).toContain('Nothing is compared');
    expect(checked.code).toBe(1);
  });

  it('names the first command after which only the state differs', async () => {
    function node() {
      const build = createMachines();
      const { counter } = build.machines;
      const add = counter.add;
      function addAndCorrupt(this: typeof counter, amount: number): number {
        const result = add.call(this, amount);
        if (result === 30) Object.assign(this, { value: 1_000 });
        return result;
      }
      Object.defineProperty(counter, 'add', { value: addAndCorrupt });
      return build;
    }
    const { output } = await createWorkspace({ node }).run(
      'history',
      'replay',
      'backup',
      '--against',
      'other.mjs',
    );
    expect(output).toMatch(
      /entry (\d+), in the state of counter.\nThis build:\n(?: {2}\1 .*\n)* {2}\1 .*add\(1\) → 30\n/,
    );
  });

  it('reads the directory of a running node and a backup without entries, and shows what an entry changed', async () => {
    const build = () => ({ machines: { rooms: entities(Room) }, membership: true });
    const { replay, run, workspace } = createWorkspace({ node: build });
    const [peers, secret] = [await freePeers(['a']), createSecret()];
    const [dataDir, settings] = [workspace.path('a'), { electionTicks: 3 }];
    const node = await startNode({
      ...build(),
      id: 'a',
      peers,
      secret,
      dataDir,
      settings,
      logger: noopLogger,
    });
    onTestFinished(() => node.close());
    const token = await createToken({ secret, id: 'ada', roles: ['member'] });
    const cluster = await connect(Object.values(peers), { token });
    onTestFinished(() => cluster.close());
    const rooms = RoomClient.entities(cluster, 'rooms');
    // A leader divides a batch whose commands seem slow, as they do on a busy host. This batch must be one entry.
    const nowMs = systemClock.monotonicMs();
    const stopwatch = vi.spyOn(systemClock, 'monotonicMs').mockReturnValue(nowMs);
    onTestFinished(() => stopwatch.mockRestore());
    await rooms.get('old').post('first \u001B[2J');
    await rooms.get('lobby').post('hello');
    await Promise.all([
      rooms.get('lobby').post('again'),
      rooms.get('old').close(),
      rooms.get('new').post('hi'),
    ]);
    stopwatch.mockRestore();

    const [bad] = await replay('a', '--grep', 'close');
    expect(
      (await replay('a', '--show', getIndex(bad))).map((line) => line.replace(/^\d+ {2}\S+ {2}/, '')),
    ).toEqual([
      "ada  rooms.post('lobby', 'again') → 2",
      "ada  rooms.close('old')",
      "ada  rooms.post('new', 'hi') → 1",
      '',
      "+ rooms['lobby'].messages[1]: 'again'",
      "- rooms['lobby'].letters: 5",
      "+ rooms['lobby'].letters: 10",
      expect.stringMatching(/^- rooms\['old'\]: { messages: \[ 'first \\x1B\[2J' \]/),
      expect.stringMatching(/^\+ rooms\['new'\]: { messages: \[ 'hi' \]/),
    ]);
    expect(await replay('a', '--before', getIndex(bad), '--json', '--get', 'rooms.list', 'lobby')).toEqual([
      '["hello"]',
    ]);
    await takeBackup({ from: Object.values(peers), secret, to: workspace.path('single') });
    expect(await replay('single', '--json', '--get', 'rooms.list', 'lobby')).toEqual(['["hello","again"]']);
    expect((await run('history', 'replay', 'single', '--check')).errors).toContain(
      'no later snapshot or hash to compare with',
    );

    await cluster.close();
    await node.close();
    const before = snapshotDirectory(dataDir);
    workspace.write('tmp/other', '');
    vi.stubEnv('TMPDIR', workspace.path('tmp'));
    onTestFinished(() => void vi.unstubAllEnvs());
    await replay('a', '--check');
    const place = ['--to', 'restored', '--id', 'r', '--address', 'r:1'];
    expect(
      (await run('backup', 'restore', 'a', '--before', getIndex(bad), '--erasures', 'none', ...place)).code,
    ).toBe(0);
    expect(await replay('restored', '--json', '--get', 'rooms.list', 'lobby')).toEqual(['["hello"]']);
    expect([snapshotDirectory(dataDir), workspace.list('tmp')]).toEqual([before, ['other']]);
  });

  it('explains bad input', async () => {
    const { run, workspace } = createWorkspace();
    const cases = [
      [['backup', '--at', '2020-01-01T10:00'], 2, 'a time with a zone'],
      [['backup', '--at', '2020-02-30T10:00Z'], 2, 'a time with a zone'],
      [['backup', '--at', '2999-01-01T10:00Z'], 2, 'in the future'],
      [['backup', '--at', '2020-01-01T10:00Z', '--before', '5'], 2, 'cannot be used with'],
      [['backup', '--show', '100000'], 1, 'is after the latest backup'],
      [['backup', '--group', 'other'], 1, 'no backup of group other; it has the folders main, orders'],
      [['nothing'], 1, 'nothing does not exist'],
    ] as const;
    for (const [args, code, text] of cases)
      expect(await run('history', 'replay', ...args)).toMatchObject({
        code,
        errors: expect.stringContaining(text),
      });
    expect((await workspace.run('history', 'replay', 'backup')).errors).toContain(
      'src/node.ts does not exist; pass the program',
    );
    expect((await workspace.run('history', 'replay', 'backup', '--app', 'broken.mjs')).errors).toContain(
      'cannot load broken.mjs: no database',
    );
  });
});

describe('decoraft backup list', () => {
  it('lists the range of each group, and verifies it', async () => {
    const { run, workspace } = createWorkspace();
    const { output } = await workspace.run('backup', 'list', 'backup');
    expect(output).toMatch(
      /^group +cluster +from +to +entries +snapshots\nmain +\w{16}-\w{8} .* \d+ to \d+ +\d+\norders .*\n$/,
    );
    const verified = await run('backup', 'list', 'backup', '--verify');
    expect(verified.output).toMatch(
      /Verified main, entries .*: \d\d comparisons of hashes.\nVerified orders/,
    );
    expect(verified.code).toBe(0);
    expect((await workspace.run('backup', 'list', 'node_modules/ws')).errors).toContain('has no backup');
  });

  it.each(['snapshot', 'entries'])(
    'finds one damaged object of %s, which a restore of the latest state would not read',
    async (kind) => {
      const { run, workspace } = createWorkspace();
      const key = recorded.bucket.keys(new RegExp(`^main.*\\.${kind}$`))[1]!;
      const content = readFileSync(workspace.path(`backup/${key}`));
      content[content.length - 30]! ^= 1;
      writeFileSync(workspace.path(`backup/${key}`), content);
      const { code, errors, output } = await run('backup', 'list', 'backup', '--verify');
      expect({ code, errors }).toEqual({ code: 1, errors: expect.stringContaining(key) });
      expect(output).toContain('Verified orders');
    },
  );
});
