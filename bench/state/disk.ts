/**
 * The life of a large state, under heaps of 256 MB: `npm run bench -- disk cluster|growth|load [ENTITIES]`.
 *
 * - `cluster`: three voters with TLS, writing clients and entities of 1 kB. Compares restarts after `kill -9`
 *   with those of an empty node, and a new node with a plain copy.
 * - `growth`: one node with small entities, from 10,000 up.
 * - `load`: one node whose entities of 1 kB have ten times the size of its cache. Shows its memory and its slowest
 *   write, while 64 callers change random entities and append rows with an index.
 */
import { createSecret } from 'decoraft/server';
import { randomBytes, randomInt } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { setTimeout as pause } from 'node:timers/promises';
import { freePeers, type NodeProcess, until } from '../../test/support/node-process.js';
import { rounded } from '../support/rounded.js';
import { JournalClient } from './generated/journal.client.js';
import { NoteClient } from './generated/note.client.js';
import { callEach, probe, Rig, summarize } from './rig.js';

const IN_FLIGHT = 512;
const COMMANDS = 60_000;
/** Each waits for its reply, and then for a random pause: together at most 400 commands per second. */
const [USERS, MAX_PAUSE_MS] = [200, 1_000];
const RESTARTS = 8;
const LOAD = { callers: 64, journals: 1_000, periods: 8, periodMs: 10_000 };

const MODES = {
  cluster: { run: runCluster, entities: 1_000_000 },
  growth: { run: runGrowth, entities: 10_000_000 },
  load: { run: runLoad, entities: 300_000 },
};

const mode = (process.argv[2] ?? 'cluster') as keyof typeof MODES;
const total = Number(process.argv[3] ?? MODES[mode].entities);
if (mode === 'cluster') process.env['DECORAFT_SECRET'] = createSecret();
const ids = mode === 'cluster' ? ['a', 'b', 'c'] : ['a'];
const settings = mode === 'load' ? { cacheBytes: (total * 1_000) / 10 } : {};
await using rig = await Rig.start(['--max-old-space-size=256'], ids, { settings });
const notes = NoteClient.entities(rig.cluster, 'notes');

const show = (step: string, figures: object): void => console.log(step, JSON.stringify(rounded(figures)));
const viewAny = (size: number): Promise<void> => notes.get(`note-${randomInt(size)}`).view();
const fill = (from: number, to: number, bytes: number): Promise<void> =>
  callEach(from, to, IN_FLIGHT, (at) =>
    notes.get(`note-${at}`).write(randomBytes(0.75 * bytes).toString('base64')),
  );

async function measureMs(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/** Resolves when the node has applied all that was committed before the call. */
async function catchUp(node: NodeProcess): Promise<void> {
  const { commitIndex } = await rig.cluster.info();
  await until(
    `${node.id} has caught up`,
    async () => (await node.readAppliedIndex()) >= commitIndex,
    600_000,
  );
}

async function restart(node: NodeProcess): Promise<number> {
  const index = await node.readAppliedIndex();
  await node.kill();
  node.start();
  return measureMs(async () => {
    await until(`${node.id} has its state`, async () => (await node.readAppliedIndex()) >= index);
    await node.whenReady();
  });
}

async function restartOften(node: NodeProcess): Promise<object> {
  const all: number[] = [];
  while (all.length < RESTARTS) all.push(await pause(randomInt(6_000)).then(() => restart(node)));
  all.sort((left, right) => left - right);
  return { medianMs: all[RESTARTS / 2], longestMs: all.at(-1) };
}

/** Also shows how the commands of independent users fare meanwhile. */
async function showWithUsers(step: string, size: number, work: () => Promise<object>): Promise<void> {
  const done = new AbortController();
  const users = Array.from({ length: USERS }, () =>
    probe(
      () => viewAny(size),
      done.signal,
      () => randomInt(MAX_PAUSE_MS),
    ),
  );
  const figures = await work().finally(() => done.abort());
  const { failed, slowestMs } = summarize((await Promise.all(users)).flat());
  show(step, { ...figures, failedCalls: failed, slowestCallMs: slowestMs });
}

async function copyFile(path: string, megabytes: number): Promise<object> {
  await writeFile(path, Array<Buffer>(megabytes).fill(randomBytes(1e6)), { flush: true });
  return {
    ms: await measureMs(() =>
      writeFile(`${path}.copy`, createReadStream(path, { highWaterMark: 2 ** 20 }), { flush: true }),
    ),
  };
}

async function runCluster(): Promise<void> {
  const before = await rig.getStatuses();
  const follower = rig.nodes[before.findIndex(({ isLeader }) => !isLeader)]!;
  show('restart of an empty, idle node', await restartOften(follower));
  await showWithUsers('restart with one entity', 1, () => restartOften(follower));
  show('fill', { ms: await measureMs(() => fill(0, total, 1_000)) });
  await catchUp(follower);
  await showWithUsers('restart', total, () => restartOften(follower));
  const peers = await freePeers(['d']);
  await showWithUsers('new node', total, async () => ({
    ms: await measureMs(() => catchUp(rig.add('d', peers, { join: [follower.address] }))),
  }));
  const after = await rig.getStatuses();
  for (const { heapMB, residentMB, term } of after)
    show('node', { heapMB, residentMB, elections: term - before[0]!.term });
  await Promise.all(rig.nodes.map((node) => node.kill()));
  show('plain copy', await copyFile(`${follower.dataDir}.bytes`, Math.ceil(total / 1_000)));
}

async function runGrowth(): Promise<void> {
  const node = rig.nodes[0]!;
  const getStatus = async () => (await rig.getStatuses())[0]!;
  for (
    let [filled, size] = [0, 10_000];
    filled < total;
    [filled, size] = [size, Math.min(total, 10 * size)]
  ) {
    const change = (count: number) => callEach(0, count, IN_FLIGHT, () => viewAny(size));
    await fill(filled, size, 20);
    await change(COMMANDS / 2);
    const before = await getStatus();
    const perSecond = (1_000 * COMMANDS) / (await measureMs(() => change(COMMANDS)));
    const { cpuMs, residentMB } = await getStatus();
    await rig.takeSnapshots();
    await change(1_000);
    const snapshotMs = await measureMs(() => rig.call(node, 'takeSnapshot'));
    await change(1_000);
    const commandMicroseconds = (1_000 * (cpuMs - before.cpuMs)) / COMMANDS;
    show(String(size), {
      snapshotMs,
      restartMs: await restart(node),
      commandMicroseconds,
      perSecond,
      residentMB,
    });
  }
}

async function runLoad(): Promise<void> {
  const journals = JournalClient.entities(rig.cluster, 'journals');
  const append = () => journals.get(`journal-${randomInt(LOAD.journals)}`).append('text'.repeat(25), 5);
  const write = () => (randomInt(4) === 0 ? append() : viewAny(total));
  show('fill', { ms: await measureMs(() => fill(0, total, 1_000)) });
  for (let period = 1; period <= LOAD.periods; period++) {
    const ended = AbortSignal.timeout(LOAD.periodMs);
    const callers = Array.from({ length: LOAD.callers }, () => probe(write, ended, () => 0));
    const samples = (await Promise.all(callers)).flat();
    const { failed, seconds, slowestMs } = summarize(samples);
    const { heapMB, residentMB, snapshotIndex } = (await rig.getStatuses())[0]!;
    const perSecond = samples.length / seconds;
    show(`period ${period}`, { perSecond, failed, slowestMs, heapMB, residentMB, snapshotIndex });
  }
}

await MODES[mode].run();
