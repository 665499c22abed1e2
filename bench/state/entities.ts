/**
 * Fills three nodes with entities of 1 kB under a heap of 256 MB, and measures commands and a new
 * version: `npm run bench -- entities [ENTITIES]`. A million need 20 GB
 * of disk.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { NodeProcess } from '../../test/support/node-process.js';
import { Release } from '../application/release.js';
import { rounded } from '../support/rounded.js';
import { CustomersClient } from './generated/customers.client.js';
import { NoteClient } from './generated/note.client.js';
import { callEach, createCustomer, probe, Rig, summarize } from './rig.js';
import type { NodeStatus } from './node.js';

const IN_FLIGHT = 512;
const COMMANDS = 40_000;
/** Each waits for its reply, and then for a random pause: together at most 400 commands per second. */
const USERS = 200;
const MAX_PAUSE_MS = 1_000;
/** Fits in the default cache. */
const FIRST_SIZE = 10_000;
const SWEEP_MS = 20_000;
const TEXT = 'A line of a note, 32 characters\n'.repeat(31);
const FLAGS = ['--max-old-space-size=256'];

const total = Number(process.argv[2] ?? 1_000_000);
const nextProgram = await buildLinedNotes();
await using rig = await Rig.start(FLAGS);
await using usersCluster = await rig.connect();
const notes = NoteClient.entities(rig.cluster, 'notes', { timeoutMs: 120_000 });
const probed = NoteClient.entities(usersCluster, 'notes');
const viewAny = (): Promise<void> => probed.get(`note-${Math.floor(Math.random() * total)}`).view();
const show = (step: string, figures: object): void => console.log(step, JSON.stringify(rounded(figures)));

/** Returns the program of a second release, whose notes keep lines instead of a text. */
async function buildLinedNotes(): Promise<string> {
  const release = new Release('state');
  const edit = (before: string, after: string) =>
    release.project.replace('records.machine.ts', before, after);
  edit(
    "private text = '';",
    `private lines: string[] = [];
    override migrate(old: NoteState1): Partial<NoteState2> { return { lines: old.text.split('\\n') }; }`,
  );
  edit(
    "from 'decoraft';",
    "from 'decoraft'; import type { NoteState1, NoteState2 } from './generated/note.state.js';",
  );
  edit('this.text = text;', "this.lines = text.split('\\n');");
  edit('this.text.length', "this.lines.join('\\n').length");
  return (await release.build()).program;
}

/** Shows how long the work takes, and how the commands of independent users fare meanwhile. */
async function measureStep(step: string, work: () => Promise<unknown>): Promise<void> {
  const done = new AbortController();
  const users = Array.from({ length: USERS }, () =>
    probe(viewAny, done.signal, () => Math.random() * MAX_PAUSE_MS),
  );
  await work().finally(() => done.abort());
  const samples = (await Promise.all(users)).flat().toSorted((one, other) => one.sentMs - other.sentMs);
  show(step, { ...summarize(samples), calls: samples.length });
}

const getCpuMs = async () => (await rig.getStatuses()).reduce((sum, { cpuMs }) => sum + cpuMs, 0);

/**
 * Commands on random keys. The processor time of all nodes depends less on a shared computer than the rate.
 */
async function measureCommands(size: number, call: (at: number) => Promise<unknown>) {
  const run = () => callEach(0, COMMANDS, IN_FLIGHT, () => call(Math.floor(Math.random() * size)));
  await run();
  // An automatic snapshot would count as the cost of commands.
  await rig.takeSnapshots();
  const [cpuMs, startMs] = [await getCpuMs(), performance.now()];
  await run();
  const perSecond = (1_000 * COMMANDS) / (performance.now() - startMs);
  return { size, perSecond, cpuMicroseconds: (1_000 * ((await getCpuMs()) - cpuMs)) / COMMANDS / 3 };
}

async function catchUp(node: NodeProcess): Promise<void> {
  const { commitIndex } = await rig.cluster.info();
  await rig.waitFor(async () => ((await rig.call(node, 'status')) as NodeStatus).appliedIndex >= commitIndex);
}

async function isUpgraded({ address }: NodeProcess): Promise<boolean> {
  const metrics = await (await fetch(`http://${address}/metrics`)).text();
  return /machine_version\{.*"notes"\} 2/.test(metrics);
}

const customers = new CustomersClient(rig.cluster, 'customers');
await customers.put(Array.from({ length: FIRST_SIZE }, (_, at) => createCustomer(at)));
show('one machine', await measureCommands(FIRST_SIZE, (at) => customers.credit(`customer-${at}`)));

for (
  let [filled, size] = [0, FIRST_SIZE];
  filled < total;
  [filled, size] = [size, Math.min(total, 10 * size)]
) {
  const startMs = performance.now();
  await callEach(filled, size, IN_FLIGHT, (at) => notes.get(`note-${at}`).write(TEXT));
  const fillSeconds = (performance.now() - startMs) / 1_000;
  show('entities', { ...(await measureCommands(size, (at) => notes.get(`note-${at}`).view())), fillSeconds });
}

const follower = rig.nodes[(await rig.getStatuses()).findIndex(({ isLeader }) => !isLeader)]!;
await measureStep('new version', async () => {
  for (const node of rig.nodes) {
    await node.kill('SIGTERM');
    node.start([...FLAGS, nextProgram]);
    await catchUp(node);
  }
  await rig.waitFor(() => isUpgraded(follower));
});
// Nothing waits for the end of the sweep.
await measureStep('sweep', () => pause(SWEEP_MS));
