import { NamedSubscription, skipNamedEvent } from 'decoraft/client';
import { CONSOLE_SERVICE } from 'decoraft/internal/features/console';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { run } from '../../../packages/cli/src/run.js';
import { Bucket } from '../backup/bucket.js';
import { POLL, SecureCluster } from '../../toolkit/rpc/security/secure-cluster.js';
import { createMachines, getRooms, MOVES, STAYS } from './support.js';

const cluster = new SecureCluster();
const bucket = Object.assign(new Bucket(), { hangs: /^chat--2/ });
/** A node that lacks the part `chat--2`, and one that has it. */
let [outsider, host] = ['', ''];

async function decoraft(line: string): Promise<string> {
  const output: string[] = [];
  const print = (text: string): void => void output.push(text);
  const terminal = { cwd: import.meta.dirname, print, printError: print, printOver: undefined };
  const code = await run(line.split(' '), {
    ...terminal,
    untilInterrupted: () => new Promise(() => undefined),
  });
  return `${code}: ${output.join('\n')}`;
}

async function connectAs(id: string, ...roles: string[]) {
  const { client } = await cluster.connect({ token: await cluster.createToken(id, ...roles) });
  const service = client.node(cluster.peers[outsider || 'a']!).service(CONSOLE_SERVICE);
  return { chat: client.group('chat'), rooms: getRooms(client.group('chat')), service };
}

beforeAll(async () => {
  const ids = ['a', 'b', 'c', 'd'];
  const groups = { chat: () => ({ machines: createMachines() }) };
  await cluster.startAll({ groups, backup: { to: bucket }, console: 'open' }, ids);
  const { rooms } = await connectAs('ada', 'member');
  for (const key of [STAYS, MOVES, MOVES]) await rooms.get(key).remind(600_000, 'later');
  await cluster.nodes.get('a')!.splitGroup('chat');
  await rooms.get(MOVES).remind(0, 'forbidden');
  const { nodes } = (await cluster.nodes.get('a')!.getPlacement()).groups.at(-1)!;
  [outsider, host] = [ids.find((id) => !nodes.includes(id))!, nodes[0]!];
  vi.stubEnv('DECORAFT_SECRET', cluster.secret).stubEnv('DECORAFT_ADDRESSES', cluster.peers[outsider]);
}, 60_000);

afterAll(() => cluster.close().finally(() => vi.unstubAllEnvs()));

it('reads the timers of entities on another node, but relays no change', async () => {
  const { service } = await connectAs('root', 'decoraft:admin');
  const read = async (method: string, ...args: string[]) =>
    decodeValue((await service.call('readFrom', [host, method, encodeValue(args)])) as Uint8Array);
  const timer = { name: 'rooms.post', args: `"${MOVES}", "later"` };
  await expect.poll(() => read('timers', 'chat--2'), POLL).toMatchObject({ count: 2, next: [timer, timer] });
  await expect(read('remove', 'main', 'a')).rejects.toThrow('not a read');
  const { monitor } = [...cluster.nodes.values()].find(({ groups }) => groups.has('chat'))!;
  await expect.poll(() => monitor.collectMetrics(), POLL).toContain('decoraft_timers{group="chat"} 1\n');
});

it('shows the dead letters of a part, and the age of a part that never uploaded', async () => {
  await expect.poll(() => decoraft('status'), POLL).toMatch(/chat--2: 1 dead letter.*Needs attention/s);
  const readAge = async () => JSON.parse((await decoraft('status --json')).slice(3)).backup.ageMs;
  await expect.poll(readAge, { ...POLL, interval: 500 }).toBeGreaterThan(3_000);
  expect(await decoraft('status --group chat--2')).toMatch(/chat--2: 1 dead letter.*Needs attention/s);
  expect(await decoraft('work messages')).toMatch(/^0: chat--2: 1 dead letter/);
  expect(await decoraft(`get rooms.list ${MOVES}`)).toBe('0: []');
  for (const line of ['status', 'member list', 'member transfer'])
    expect(await decoraft(`${line} --group chat--2`)).toMatch(/^0: /);
});

it('holds upgrades and ends sessions in all groups', async () => {
  await decoraft('machine upgrades hold');
  expect(await decoraft('status --group chat')).toContain('Upgrades are held');
  const { chat, rooms } = await connectAs('bob', 'member');
  await rooms.get(MOVES).remind(600_000, 'later');
  await chat.confirmSession();
  const listed = /\(--group chat\) +lease .*\n\d+ \(--group chat--2\) +brief [^\n]*$/;
  expect(await decoraft('user sessions bob')).toMatch(listed);
  expect(await decoraft('user sessions bob --end')).toContain('Ended 2 session');
  expect(await decoraft('user sessions bob')).toBe('0: No sessions.');
});

it('lets only an administrator skip an event of a part', async () => {
  const { chat, rooms } = await connectAs('worker', 'decoraft:backend', 'member');
  await new NamedSubscription(rooms, { name: 'posts', events: ['onPosted'], whenFull: 'refuse' }).create();
  await rooms.get(MOVES).post('odd');
  expect(await decoraft('work subscriptions')).toContain('posts (--group chat)');
  const posts = (flags: string) => decoraft(`work subscriptions posts --group chat ${flags}`);
  await expect.poll(() => posts('--oldest'), POLL).toContain(`onPosted ["${MOVES}"]\n"odd"`);
  const position = (await posts('--oldest')).split(' ')[1]!;
  await expect(skipNamedEvent(chat, 'posts', position)).rejects.toThrow('PermissionDenied');
  expect(await posts(`--skip ${position}`)).toMatch(/^0: Skipped/);
  expect(await posts(`--skip ${position}`)).toMatch(/^2: .*not the oldest/);
});
