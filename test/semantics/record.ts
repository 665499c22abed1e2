/**
 * A part of `npm run record`: runs a real node through every feature of the log, and keeps its data directory
 * and its archive. The counts exceed what one entry or one step does, so those limits show in the hashes.
 */
import { ReplicatedMapClient } from '@decoraft/collections/client';
import { type Cluster, NamedSubscription } from 'decoraft/client';
import { formatPosition, machineId, type TimerId, toEditCall } from 'decoraft/internal/protocol';
import { getNewestSemantics } from 'decoraft/internal/state-machine';
import { ClusterAdmin, createToken, type DecoraftNode } from 'decoraft/server';
import assert from 'node:assert/strict';
import { cpSync, existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { Eraser } from 'decoraft/features/erasure';
import { PAUSE_SERVICE, PauseServiceClient } from 'decoraft/features/pauses';
import { beginImport, importData, importWhole } from '../support/imports.js';
import { freePeers, until } from '../support/node-process.js';
import { useBuiltInMachines } from './built-in-machines.js';
import {
  createCode,
  createWriterToken,
  type Expected,
  getBooths,
  getErrands,
  getJournal,
  getPurses,
  getRecording,
  getRelay,
  GROUPS,
  KEYS,
  query,
  replayGroup,
  SECRET,
  signIn,
  start,
} from './recording.js';

/** More than the 500 timers, items or keys of one entry, and than the 100 entities of a migration step. */
const MANY = 530;
const DAY_MS = 86_400_000;
const RECORDING = getRecording();

if (existsSync(RECORDING)) {
  console.error(`${RECORDING} exists; \`npm run record\` replaces it unless it is released`);
  process.exit(1);
}

// The log keeps the stack of a fault, which would name folders of this computer.
Error.stackTraceLimit = 0;

const directory = mkdtempSync(join(tmpdir(), 'decoraft-recording-'));
const [dataDir, archive] = [join(directory, 'data'), join(directory, 'archive')];
const backup = { to: pathToFileURL(archive).href, key: SECRET, intervalMs: 500 };
const options = { dataDir, backup, peers: await freePeers(['a']), http: true };
try {
  const expected: Expected = { results: await run(), hashes: await readHashes() };
  writeFileSync(join(directory, 'expected.json'), `${JSON.stringify(expected, undefined, 2)}\n`);
  writeFileSync(join(directory, 'constants.json'), `${JSON.stringify(getNewestSemantics(), undefined, 2)}\n`);
  const filter = (path: string): boolean => !['scratch', 'lock', '.gitignore'].includes(basename(path));
  cpSync(directory, RECORDING, { recursive: true, filter });
  console.log(`Recorded ${RECORDING}.`);
} finally {
  rmSync(directory, { recursive: true });
}

async function run(): Promise<Expected['results']> {
  const first = await start({ ...options, ...createCode('first') });
  await untilArchived('main', 'shop');
  const cluster = await signIn(first);
  await useJournal(first, cluster);
  await (await visit(first)).close();
  await untilReleased(cluster);
  await usePurses(first, cluster);
  await editRow(first, cluster);
  await importPurses(first, ['imported']);
  await importJournal(first);
  await importWholes(first);
  await useBooths(cluster, 'early');
  await startErrands(first);
  await getRelay(cluster).start(1);
  await useBuiltInMachines(cluster);
  await first.raft.holdUpgrades();
  const lost = await visit(first);
  await takeSnapshots(first);
  await first.close();
  // No node receives this, so the session expires.
  await lost.close();

  const second = await start({ ...options, ...createCode('migrated') });
  await upgrade(second, cluster);
  await untilReleased(cluster);
  await split(second, cluster);
  await importPurses(second, ['imported-a', 'imported-b', 'imported-c', 'imported-d']);
  await useBooths(cluster, 'late');
  await second.raft.holdUpgrades();
  await second.close();

  const third = await start(options);
  await changeCode(third, cluster);
  await rollBackAndErase(third, cluster);
  await takeSnapshots(third);
  await getJournal(cluster).write('after the snapshot');
  assert.equal(await post(third, 'journal/write', 'once', { text: 'keyed' }), 200);
  await payAll(cluster, 2);
  await endErrands(cluster);
  const results = await query(cluster);
  await cluster.close();
  // An idle leader still logs its last digest. During the stop, that entry would miss the archive.
  await sleep(2_000);
  await third.close();
  return results;
}

/** Settings, both kinds of subscriptions, a batch with a failure, timers and idempotency keys. */
async function useJournal(node: DecoraftNode, cluster: Cluster): Promise<void> {
  const journal = getJournal(cluster);
  await node.raft.configure({ timers: 1_000 });
  await journal.onWritten(() => undefined);
  const unsubscribe = await journal.onWritten(() => undefined);
  await using consumer = await signIn(node);
  const subscribe = (name: string) =>
    new NamedSubscription(getJournal(consumer), { name, events: ['onWritten'], whenFull: 'refuse' });
  for (const name of ['consumed', 'pending', 'deleted']) await subscribe(name).create();
  await Promise.all([
    journal.write('one'),
    assert.rejects(journal.write('wrong'), /not written/),
    journal.write('two'),
    journal.keepValues(),
  ]);
  const consumed = new AbortController();
  await subscribe('consumed').consume(() => consumed.abort(), { signal: consumed.signal });
  await subscribe('deleted').delete();
  await unsubscribe();

  await assert.rejects(journal.recurse(), /stack limit/);
  await assert.rejects(journal.tickLater(0, 1_001), /timers/);
  await journal.tickLater(DAY_MS, 1);
  await journal.tickLater(10, MANY);
  await until('the timers have fired', async () => (await journal.count()).ticks >= MANY);

  for (const [key, text, status] of [
    ['once', 'keyed', 200],
    ['once', 'keyed', 200],
    ['once', 'other', 409],
    ['failed', 'wrong', 409],
  ] as const)
    assert.equal(await post(node, 'journal/write', key, { text }), status);
  // Too large to be kept with its key.
  assert.equal(await post(node, 'journal/pad', 'large', { length: 16_384 }), 200);
}

/** Opens a session that holds more than one entry releases. */
async function visit(node: DecoraftNode): Promise<Cluster> {
  const visitor = await signIn(node, { sessionTimeoutMs: 5_000 });
  await getJournal(visitor).onWritten(() => undefined);
  await getJournal(visitor).hold(2 * MANY);
  return visitor;
}

async function untilReleased(cluster: Cluster): Promise<void> {
  await until('the sessions have ended', async () => (await getJournal(cluster).count()).holders === 0);
}

/** Entities with messages, timers, events, a failure and an idempotency key. */
async function usePurses(node: DecoraftNode, cluster: Cluster): Promise<void> {
  const purses = getPurses(cluster);
  await new NamedSubscription(purses, { name: 'paid', events: ['onPaid'], whenFull: 'end' }).create();
  await Promise.all(
    KEYS.flatMap((key) => [purses.get(key).onPaid(() => undefined), purses.get(key).addLater(DAY_MS, 0)]),
  );
  await purses.get('4').addLater(10, 5);
  await until('the timer has fired', async () => (await purses.get('4').getSum()) === 5);
  assert.equal(await post(node, 'purses/5/add', 'once', { amount: 7 }), 200);
  await assert.rejects(purses.get('6').add(-1), /overdrawn/);
  // A user, so that the rule of access, the quotas and their turns apply.
  await using user = await signIn(node, {
    token: await createToken({ secret: SECRET, id: 'eve', roles: ['writer'] }),
  });
  await assert.rejects(getPurses(user).get('closed').add(1), /access rule/);
  await getPurses(user).get('0').pay(40);
  await until('the user has had its turns', async () => (await purses.get('39').getSum()) === 1);
  await purses.get('0').pay(MANY);
  await until('all purses exist', async () => (await purses.get(String(MANY - 1)).getSum()) === 1);
  await purses.get('7').close();
  await Promise.all(['8', '9'].map((key) => purses.get(key).addLater(0, -9)));
  const admin = new ClusterAdmin({ addresses: [node.address], secret: SECRET, group: 'shop' });
  await until(
    'both timers have failed',
    async () => (await admin.listMessages({ state: 'failed' })).count === 2,
  );
  await new PauseServiceClient(admin, PAUSE_SERVICE).pause('purses');
  await admin.resolveMessages('retry', { state: 'failed', key: '8' });
  await new PauseServiceClient(admin, PAUSE_SERVICE).resume();
  await admin.resolveMessages('discard', { state: 'failed', key: '9' });
  admin.close();
}

async function editRow(node: DecoraftNode, cluster: Cluster): Promise<void> {
  const key = 'edited';
  await getPurses(cluster).get(key).add(100);
  await using operator = await signIn(node, { secret: SECRET });
  const seen = { path: ['purses', key, 'gains', '0'], key, json: '100' };
  await operator.group('shop').command(toEditCall(seen, '200'));
}

/** Fields and rows with each status, an owner, and a wrong type. */
async function importPurses(node: DecoraftNode, keys: readonly string[]): Promise<void> {
  await using operator = await signIn(node, { secret: SECRET });
  const shop = operator.group('shop');
  await beginImport(shop, 'purses');
  for (const [sum, overwrites, status] of [
    [5, false, 'created'],
    [5, false, 'unchanged'],
    [6, false, 'kept'],
    [7, true, 'replaced'],
  ] as const) {
    const replies = keys.flatMap((key) => {
      const target = { machine: 'purses', key, overwrites };
      return [
        importData(shop, target, { kind: 'fields', fields: { sum }, owner: 'eve' }),
        importData(shop, target, { kind: 'rows', field: 'gains', rows: [[0, sum]] }),
      ];
    });
    for (const reply of await Promise.all(replies)) assert.deepEqual(reply, [status]);
  }
  const wrong = importData(
    shop,
    { machine: 'purses', key: 'wrong' },
    { kind: 'fields', fields: { sum: 'five' } },
  );
  await assert.rejects(wrong, { code: 'InvalidArgument' });
}

/** A field of a single machine, and an entry of its Map. */
async function importJournal(node: DecoraftNode): Promise<void> {
  await using operator = await signIn(node, { secret: SECRET });
  const machine = 'journal';
  const fields = { kind: 'fields', fields: { limits: [1] } } as const;
  const rows = { kind: 'rows', field: 'ticks', rows: [[0, 1]] } as const;
  await beginImport(operator, machine);
  assert.deepEqual(await importData(operator, { machine }, fields), ['kept']);
  assert.deepEqual(await importData(operator, { machine, overwrites: true }, fields), ['replaced']);
  assert.deepEqual(await importData(operator, { machine }, rows), ['created']);
}

/** A collection with a session of another cluster, each table of a group, and a timer that waits for a message. */
async function importWholes(node: DecoraftNode): Promise<void> {
  await using operator = await signIn(node, { secret: SECRET });
  const part = { kind: 'part', tables: [], timers: [] } as const;
  const entry = { value: 1, version: 1, expiry: undefined };
  const stored = new Map([
    ['imported', { ...entry, owner: undefined }],
    ['ephemeral', { ...entry, owner: 9_999 }],
  ]);
  await beginImport(operator, 'map');
  await importWhole(operator, 'map', { ...part, fields: { stored, version: 1 } }, () => takeSnapshots(node));

  const [time, machine] = [new Date(), 'journal'];
  const event = { position: formatPosition({ index: 7, ordinal: 0 }), name: 'onWritten', time, version: 1 };
  const subscription = {
    name: 'imported',
    machine,
    events: ['onWritten'],
    whenFull: 'end',
    hasOverflowed: false,
  };
  const key = {
    principal: 'bob',
    isOfUser: false,
    key: 'imported',
    request: '',
    used: time,
    status: 'too-large',
  };
  const message = { machine, command: 'write', args: ['imported'], sender: 'old', sent: time };
  const tables = {
    _positions: [{ index: 2 ** 47 }],
    _pauses: [{ machine: 'value' }],
    _subscriptions: [{ ...subscription, pending: [{ ...event, parameters: [], value: 'old' }] }],
    _keys: [{ ...key, result: new Uint8Array() }],
    _messages: ['pending', 'failed'].map((state) => ({ ...message, state })),
  };
  const shop = operator.group('shop');
  const timers = [{ id: 1 as TimerId, dueMs: 0, command: 'add', args: [1] }];
  await importData(
    shop,
    { machine: 'purses', key: 'held' },
    { ...part, fields: {}, timers, holdsTimers: true },
  );
  await takeSnapshots(node);
  for (const [name, rows] of Object.entries(tables)) await importWhole(operator, name, rows);
}

/** Transactions, unique keys, counts and a rule that reads another entity, in several partitions. */
async function useBooths(cluster: Cluster, round: string): Promise<void> {
  const booths = getBooths(cluster);
  const useFair = async (fair: string): Promise<void> => {
    const office = booths.get(`${fair}/office`);
    const payer = `${fair}/${round}-payer`;
    const payee = `${fair}/${round}-payee`;
    await office.open('eve', []);
    for (const key of [payer, payee]) await booths.get(key).open(key, [round, 'all']);
    await assert.rejects(booths.get(payer).open('eve', []), { code: 'AlreadyExists' });
    const pay = (id: string, coins: number, code: string) =>
      getBooths(cluster, { id, roles: [] }).get(payer).pay(payee, coins, code);
    await pay('eve', 4, 'first');
    await assert.rejects(pay('eve', 1, 'first'), { code: 'AlreadyExists' });
    await assert.rejects(pay('eve', 7, 'second'), /overdrawn/);
    await assert.rejects(pay('ivy', 1, 'third'), { code: 'PermissionDenied' });
    await assert.rejects(office.pay('other/office', 1, 'fourth'), /partition/);
    await assert.rejects(office.collect(round, 8, 'fee'), /overdrawn/);
    assert.equal(await office.collect(round, 1, 'fee'), 2);
    assert.equal((await booths.get(payee).read()).coins, 13);
  };
  await Promise.all(KEYS.map(useFair));
}

/** Runs of a user, which wait through the split and the change of their code. */
async function startErrands(node: DecoraftNode): Promise<void> {
  await using user = await signIn(node, {
    token: await createToken({ secret: SECRET, id: 'eve', roles: ['writer'] }),
  });
  const runs = KEYS.slice(0, 7).map((key) => getErrands(user).get(key));
  await runs[1]!.finish('early');
  await Promise.all(runs.map((each) => each.start()));
  assert.equal(await runs[1]!.result(), 'early');
}

/** Leaves the runs `0` and `9`, which the test ends. */
async function endErrands(cluster: Cluster): Promise<void> {
  const errands = getErrands(cluster);
  const finish = (key: string, note: string) => errands.get(key).finish(note).then(errands.get(key).result);
  for (const key of '234') assert.equal(await finish(key, 'done'), 'done');
  await assert.rejects(finish('5', 'wrong'), /overdrawn/);
  await assert.rejects(errands.get('6').cancel().then(errands.get('6').result), /Cancelled/);
  await errands.get('8').start();
  assert.equal(await finish('8', 'done'), 'late done');
}

async function upgrade(node: DecoraftNode, cluster: Cluster): Promise<void> {
  await getJournal(cluster).write('held');
  await node.raft.releaseUpgrades();
  await until(
    'version 2 is active',
    () => node.raft.versions['journal'] === 2 && node.groups.get('shop')?.versions['purses'] === 2,
  );
  await getPurses(cluster).get('9').add(1);
  await getJournal(cluster).write('upgraded');
}

/** The same commands give other results, in all groups. */
async function changeCode(node: DecoraftNode, cluster: Cluster): Promise<void> {
  await getJournal(cluster).write('old code');
  await node.raft.releaseUpgrades();
  await until('release 3 is active', () =>
    GROUPS.every((group) => {
      const [raft, name] = group === 'main' ? [node.raft, 'journal'] : [node.groups.get(group), 'purses'];
      return raft?.replica.machines.activations.of(machineId(name))?.release === 3;
    }),
  );
  await getJournal(cluster).write('new code');
}

async function rollBackAndErase(node: DecoraftNode, cluster: Cluster): Promise<void> {
  const admin = new ClusterAdmin({ addresses: [node.address], secret: SECRET });
  await admin.rollBack({ application: 'journal' });
  await getJournal(cluster).write('rolled back');
  await admin.rollBack({ to: 'newest' });
  await using user = await signIn(node, {
    token: await createToken({ secret: SECRET, id: 'ivy', roles: ['writer'] }),
  });
  await getPurses(user).get('ivy').add(3);
  await new Eraser(admin, { principal: 'ivy', includesCreated: true }).erase();
  await using operator = await signIn(node, { secret: SECRET });
  const address = { machine: 'purses', key: 'ivy' };
  const target = { ...address, origin: { ...address, dumpedMs: Date.now() - DAY_MS } };
  assert.equal(
    await importData(operator.group('shop'), target, { kind: 'fields', fields: { sum: 3 } }),
    'erased',
  );
  admin.close();
}

/** Afterwards, messages, events and the end of a session pass between the parts. */
async function split(node: DecoraftNode, cluster: Cluster): Promise<void> {
  await node.splitGroup('shop');
  await untilArchived('shop--2');
  await using visitor = await signIn(node);
  await payAll(visitor);
  await useBriefSessions(node);
  await getJournal(cluster).write('split');
}

/** Brief sessions in all groups. The leader seals one, the replica another, and snapshots keep all of them. */
async function useBriefSessions(node: DecoraftNode): Promise<void> {
  await using page = await signIn(node);
  await Promise.all(KEYS.map((key) => getPurses(page).get(key).add(0)));
  await using holder = await signIn(node);
  for (const client of [page, holder]) await new ReplicatedMapClient(client, 'map').set('brief', 1);
  await getJournal(page).write('the class has sessionEnded()');
  await getJournal(holder).hold(1);
  await takeSnapshots(node);
}

/** Makes the purses of {@link KEYS} pay each other, and waits for the messages. */
async function payAll(cluster: Cluster, worth = 1): Promise<void> {
  const before = (await query(cluster)).sums;
  await Promise.all(KEYS.map((key) => getPurses(cluster).get(key).pay(KEYS.length)));
  await until('the messages have arrived', async () =>
    (await query(cluster)).sums.every((sum, at) => sum === before[at]! + worth * KEYS.length),
  );
}

async function takeSnapshots(node: DecoraftNode): Promise<void> {
  for (const raft of new Set([node.raft, ...node.groups.values()])) await raft.takeSnapshot();
}

/** Runs a command with an idempotency key, and returns the status. */
async function post(node: DecoraftNode, path: string, key: string, args: object): Promise<number> {
  const headers = {
    authorization: `Bearer ${await createWriterToken()}`,
    'content-type': 'application/json',
    'idempotency-key': key,
  };
  const request = new Request(`http://localhost/api/${path}`, {
    method: 'POST',
    headers,
    body: JSON.stringify(args),
  });
  return (await node.http.fetch(request)).status;
}

async function untilArchived(...groups: readonly string[]): Promise<void> {
  for (const folder of groups.map((group) => join(archive, group))) {
    const list = () => readdirSync(folder, { recursive: true, encoding: 'utf8' });
    await until(
      `${folder} has a snapshot`,
      () => existsSync(folder) && list().some((name) => name.endsWith('.snapshot')),
    );
  }
}

async function readHashes(): Promise<Expected['hashes']> {
  const hashes: Expected['hashes'] = {};
  for (const group of GROUPS) {
    const own: Record<number, string> = (hashes[group] = {});
    for (const from of [dataDir, archive]) {
      for await (const [index, replica] of replayGroup(from, group)) {
        const hash = replica.stateHash();
        own[index] ??= hash;
        assert.equal(own[index], hash, `two replays of ${group} differ after entry ${index}`);
      }
    }
  }
  return hashes;
}
