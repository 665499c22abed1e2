/** Mistakes that the generator accepts, in a released project on a node in production. */
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { buildProgram, createLibrary, deploy, type Program } from '../../../project/deployment.js';
import { Project } from '../../../project/project.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

const TOOLS = createLibrary(
  'tools',
  `export const clone = structuredClone;
let kept;
export const remember = (value) => (kept ??= value);
export function blank(item) { try { item.text = ''; } catch {} }`,
  `export function clone<Value>(value: Value): Value;
export function remember<Value>(value: Value): Value;
export function blank(item: { text: string }): void;`,
);

const MACHINE = `import { cmd, index, qry, ref, StateMachine, table } from 'decoraft';
// decoraft-keep-loaded: only such a library can keep an object of the state
import { blank, clone, remember } from 'tools';
import isMap from 'lodash/isMap.js';

export class Diary extends StateMachine {
  private notes: { text: string; day: Date; photo: Uint8Array }[] = [];
  private moods = new Map<string, number>();
  @qry hasMap(): boolean { return isMap(this.moods); }
  @index bySize(): { key: [string, number] } { return { key: ['size', this.notes.length] }; }
  @cmd write(text: string): void { this.notes.push({ text, day: new Date(7), photo: Uint8Array.of(1) }); }
  @qry read() { return clone(this.#latest()); }
  @qry sizes(): string { return ref(Diary, 'diaries').bySize({ limit: 9 }).items.map(({ key }) => key.pop()).join(); }
  @qry slip(kind: string): void {
    for (const note of this.#latest()) {
      const { day, photo } = note;
      if (kind === 'text') note.text = note.text.slice(0, 1);
      if (kind === 'library') blank(note);
      if (kind === 'date') day.setHours(0, 0, 0, 0);
      if (kind === 'bytes') photo[0] = 0;
    }
  }
  private drafts = table<number, { text: string }>();
  @cmd draft(): void { this.drafts.set(1, { text: 'draft' }); }
  @qry slipOnRow(): void { for (const { value } of this.drafts.range({ limit: 1 })) Object.assign(value, { text: '' }); }
  @cmd keep(): void { remember(this.notes); }
  @qry popKept(): void { remember(this.notes).pop(); }
  #latest() { return this.notes.slice(-5); }
}`;

const PROGRAM = `import { entities } from 'decoraft/server';
import { DiaryClient } from './src/generated/diary.client.js';
import { Diary } from './src/generated/operations.js';
export const createMachines = () => ({ diaries: entities(Diary) });
export const open = (cluster) => DiaryClient.entities(cluster, 'diaries').get('ada');`;

interface Diary {
  write(text: string): Promise<void>;
  read(): Promise<unknown>;
  hasMap(): Promise<boolean>;
  draft(): Promise<void>;
  slipOnRow(): Promise<void>;
  keep(): Promise<void>;
  popKept(): Promise<void>;
  sizes(): Promise<string>;
  slip(kind: string): Promise<void>;
}

let project: Project;
let program: Program<Diary>;

beforeAll(async () => {
  vi.stubEnv('NODE_ENV', 'production');
  project = new Project({ ...TOOLS, 'src/diary.machine.ts': MACHINE, 'program.ts': PROGRAM });
  program = await buildProgram(project, 'first');
});

afterAll(() => {
  vi.unstubAllEnvs();
  project.remove();
});

async function start() {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  const diary = await deploy(cluster, program);
  await cluster.during(diary.write('whole'));
  return { cluster, diary };
}

it.each(['text', 'library', 'date', 'bytes'])('a write names its field and its line: %s', async (kind) => {
  const { cluster, diary } = await start();
  const line = MACHINE.split('\n').findIndex((text) => text.includes(`kind === '${kind}'`)) + 1;
  await expect(cluster.during(diary.slip(kind))).rejects.toThrow(
    new RegExp(
      `diaries.slip: only a command may change this.notes; .*@cmd.* \\(at src/diary.machine.ts:${line}\\)`,
    ),
  );
  const notes = [{ text: 'whole', day: new Date(7), photo: Uint8Array.of(1) }];
  expect(await cluster.during(diary.read())).toEqual(notes);
  const restarted = await deploy(cluster, program);
  expect(await cluster.during(restarted.read())).toEqual(notes);
});

it('a write to a row names its table and its line', async () => {
  const { cluster, diary } = await start();
  await cluster.during(diary.draft());
  await expect(cluster.during(diary.slipOnRow())).rejects.toThrow(
    /this\.drafts; .* \(at src\/diary.machine.ts:\d+\)/,
  );
});

it('the keys in the page of an index are copies, also when they come from the cache', async () => {
  const { cluster, diary } = await start();
  for (let round = 0; round < 5; round++) expect(await cluster.during(diary.sizes())).toBe('1');
});

it('a query cannot change an object that a library has kept from a command', async () => {
  const { cluster, diary } = await start();
  await cluster.during(diary.keep());
  await expect(cluster.during(diary.popKept())).rejects.toThrow('kept from an earlier call');
  expect(await cluster.during(diary.read())).toHaveLength(1);
});

it('lodash recognises the view of a Map', async () => {
  const { cluster, diary } = await start();
  expect(await cluster.during(diary.hasMap())).toBe(true);
});
