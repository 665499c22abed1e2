import { DASHBOARD_SERVICE, DashboardsClient, DATA_BROWSER } from 'decoraft/internal/dashboard';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { run } from '../../../packages/cli/src/run.js';
import { Workspace } from '../../../packages/cli/test/command.js';
import { SecureCluster } from '../../toolkit/rpc/security/secure-cluster.js';
import { createMachines, MOVES, STAYS } from './support.js';

afterEach(() => void vi.unstubAllEnvs().unstubAllGlobals());

const createCode = () => ({
  machines: createMachines(),
  groups: { chat: () => ({ machines: createMachines() }) },
});

async function decoraft(
  line: string,
  interrupted = new Promise<void>(() => undefined),
  output: string[] = [],
) {
  const print = (text: string): void => void output.push(text);
  const terminal = { cwd: import.meta.dirname, print, printError: print, printOver: undefined };
  const code = await run(line.split(' '), { ...terminal, untilInterrupted: () => interrupted });
  return `${code}: ${output.join('\n')}`;
}

it('--parts reaches its number once, also after an interruption', { tags: 'long' }, async () => {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  await cluster.startAll({ machines: createMachines(), placement: {} }, ['a']);
  vi.stubEnv('DECORAFT_SECRET', cluster.secret);
  vi.stubEnv('DECORAFT_ADDRESSES', cluster.peers['a']);
  expect(await decoraft(`call rooms.post ${MOVES} before`)).toBe('0: 1');
  expect(await decoraft('group split rooms --parts 1')).toBe('0: main holds 100 % of the keys.');
  expect(await decoraft('group split rooms', Promise.resolve())).toMatch(/^1: .*only with --parts/s);

  expect((await decoraft('group split rooms --parts 4')).match(/holds 25 %/g)).toHaveLength(4);
  for (const line of ['rooms --parts 4', 'main --parts 2'])
    expect(await decoraft(`group split ${line} --json`)).toBe('0: {"split":"main","created":[]}');
  expect(await decoraft(`call rooms.post ${MOVES} after`)).toBe('0: 2');
  for (const line of ['main--2 --parts 8', 'halls --parts 8', 'rooms --parts 64', 'rooms --parts 2.5'])
    expect(await decoraft(`group split ${line}`)).toMatch(/^2: /);
});

it('the command line splits, and then shows, calls and backs up the parts', { tags: 'long' }, async () => {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  const backup = join(cluster.directory, 'backup');
  await cluster.startAll(
    {
      ...createCode(),
      backup: { to: pathToFileURL(backup).href, intervalMs: 20 },
    },
    ['a'],
  );
  vi.stubEnv('DECORAFT_SECRET', cluster.secret);
  vi.stubEnv('DECORAFT_ADDRESSES', cluster.peers['a']);
  await expect.poll(() => decoraft('status')).toMatch(/^0: .*MOVE +DISK.*chat/s);
  expect(await decoraft(`call --group chat rooms.post ${MOVES} before`)).toBe('0: 1');
  expect(await decoraft('group split rooms')).toMatch(/^1: .*2 groups have the entities rooms/);
  expect(await decoraft('group split chat')).toMatch(
    /^0: .*\nchat holds 50 % of the keys.\nchat--2 holds 50 %/,
  );

  const watched: string[] = [];
  const { promise: stopped, resolve: stop } = Promise.withResolvers<void>();
  const watching = decoraft(`machine watch --group chat rooms.onPosted ${MOVES}`, stopped, watched);
  await expect.poll(() => watched).toHaveLength(1);
  expect(await decoraft(`call --group chat rooms.post ${MOVES} after`)).toBe('0: 2');
  expect(await decoraft(`get --group chat rooms.list ${MOVES} --json`)).toBe('0: ["before","after"]');
  await expect.poll(() => watched.at(-1)).toBe('after');
  stop();
  await watching;

  expect(await decoraft('group split chat--2 --json')).toMatch(
    /^0: .*{"split":"chat--2","created":\["chat--3"\]}/s,
  );
  expect(await decoraft('group split main', Promise.resolve())).toMatch(/^1: .*the split continues/s);
  await expect
    .poll(() => decoraft('status'))
    .toMatch(
      /^0: .*KEYS.*chat .* 50 %.*chat--2 .* 25 %.*main--3 +a +a +- +50 %.*main is split, and holds 0 %/s,
    );

  for (const line of ['status', 'member list', 'user sessions', 'user usage'])
    expect(await decoraft(`${line} --group chat--2`)).toMatch(/^0: /);
  for (const line of ['machine upgrades hold', 'user sessions ada --end', 'work subscriptions'])
    expect(await decoraft(`${line} --group chat--2`)).toMatch(/^[12]: .*use the group chat\b/);
  const file = join(cluster.directory, 'file');
  expect(await decoraft(`backup create --group chat --to ${file}`)).toMatch(/^0: .*chat--2.*chat--3/s);

  vi.stubGlobal('createCode', createCode);
  const workspace = new Workspace({
    'app.mjs': 'export const { machines, groups } = globalThis.createCode();',
  });
  const app = `--app ${workspace.install().path('app.mjs')}`;
  await expect
    .poll(() => decoraft(`backup list ${backup} --verify ${app}`))
    .toMatch(/^0: .*Verified main--3/s);
  expect(await decoraft(`history replay ${backup} --group chat--2 --grep post ${app}`)).toMatch(
    /^0: .*'after'/s,
  );

  const { client } = await cluster.connect({ secret: cluster.secret });
  const dashboards = new DashboardsClient(client, DASHBOARD_SERVICE);
  const readFact = async (group: string, ...path: string[]) =>
    (await dashboards.page(group, DATA_BROWSER.machine, { path })).facts.at(-1)?.value;
  expect(await readFact('chat', 'rooms', MOVES)).toBe('Continue in the group chat--2');
  expect(await readFact('chat--2', 'rooms', STAYS)).toBe('Continue in the group chat');
  expect(await readFact('chat--2', 'rooms')).toBe('chat, chat--3');
  expect(await cluster.nodes.get('a')!.monitor.collectMetrics()).toMatch(
    /^decoraft_split_pending_parts{group="chat"} \d/m,
  );
});
