import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { ByteWriter, concatBytes, seededRandom } from '../../../src/toolkit/base/index.js';
import { GroupRows, type MachineRows, MemoryDatabase } from '../../../src/toolkit/rows/index.js';
import { Gaps } from '../../../src/toolkit/storage/rows/gaps.js';
import { SimulatedDisk } from '../../../src/toolkit/storage/simulated.js';
import { createDirectory, EVERYTHING, openRows, show, TextSources, toBytes } from './support.js';

type Model = Map<string, string>;

const list = (model: Model): string[] =>
  [...model.keys()].toSorted().map((key) => `${key}=${model.get(key)}`);

function viewModel(model: Model) {
  const group = new GroupRows();
  for (const [key, value] of model) group.forMachine(7).set(key, toBytes(value));
  return group.openView();
}

/** Returns a function that runs random operations on both, and compares their results. */
function createWorkload(rows: MachineRows, model: Model, seed: number): (count: number) => void {
  const random = seededRandom(seed);
  const pick = (count: number): number => Math.floor(random() * count);
  const pickKey = (): string => String.fromCharCode(pick(255)) + ['', '\0', '\xff'][pick(3)]!;
  const sources = new TextSources(rows);
  /** A key has either a source or a cached row. */
  const hasSource = (key: string): boolean => key.length === 1;
  const operations: readonly ((key: string, value: string) => unknown)[] = [
    (key, value) => [rows.set(key, toBytes(value)), model.set(key, value), sources.cached.delete(key)],
    (key) => [rows.delete(key), model.delete(key), sources.cached.delete(key)],
    (key, value) => {
      if (hasSource(key)) sources.change(key, value);
      else rows.replace(key, rows.find(key)?.value, toBytes(value));
      model.set(key, value);
    },
    (key) => expect(rows.get(key) && Buffer.from(rows.get(key)!).toString()).toBe(model.get(key)),
    (from) => {
      const [to, limit, isReversed] = [pickKey(), pick(12), pick(2) === 0];
      const keys = [...model.keys()].filter((key) => from <= key && key < to).toSorted();
      expect(show(rows.list({ from, to, isReversed }, limit))).toEqual(
        (isReversed ? keys.toReversed() : keys).slice(0, limit).map((key) => `${key}=${model.get(key)}`),
      );
    },
  ];
  return (count) => {
    for (let left = count; left > 0; left--)
      operations[pick(operations.length)]!(pickKey(), String(pick(1_000)).repeat(pick(4) * 300));
  };
}

describe.each(['RocksDB', 'a simulated disk'])('rows on %s', (engine) => {
  it('agree with a Map, and a snapshot has those of its moment while writes continue', async () => {
    const [directory, disk] = [
      await createDirectory(),
      engine === 'RocksDB' ? undefined : new SimulatedDisk().forProcess(),
    ];
    let saved: Model = new Map();
    for (let round = 1; round <= 4; round++) {
      await using node = await openRows(directory, disk);
      expect(show(node.rows.list(EVERYTHING, Infinity))).toEqual(list(saved));
      const model = new Map(saved);
      const run = createWorkload(node.rows, model, round);
      const [abandoned, compared, taken] = [1, 2, 3].map(
        () => (run(500), { view: node.group.openView(), model: new Map(model) }),
      );
      run(500);
      abandoned!.view.close();
      compared!.view.release();
      await node.save(taken!.view, async () => run(100));
      saved = taken!.model;
      for (const each of [compared!, taken!])
        expect(each.view.totals.encode()).toEqual(viewModel(each.model).totals.encode());
      compared!.view.close();
      run(500);
    }
  });
});

it('small values that are encoded between reads from RocksDB do not keep the memory of those reads', async () => {
  await using node = await openRows(await createDirectory());
  for (let at = 0; at < 200; at++) node.rows.set(`row ${at}`, new Uint8Array(4_000));
  const slabs = new Set<ArrayBufferLike>();
  for (let at = 0; at < 200; at++) {
    expect(node.rows.get(`row ${at}`)).toHaveLength(4_000);
    slabs.add(new ByteWriter().u32(at).finish().buffer);
  }
  expect(slabs.size).toBeLessThanOrEqual(2);
});

describe('the totals', () => {
  it.each([
    ['swapped values', { a: '1', b: '2' }, { a: '2', b: '1' }],
    ['a byte that moves from the value to the key', { a: 'bb' }, { ba: 'b' }],
  ])('notice %s', (_, ...states) => {
    const [one, other] = states.map((state) => viewModel(new Map(Object.entries(state))).totals);
    expect(one!.encode()).not.toEqual(other!.encode());
  });

  it('refuse frames that were cut off or changed anywhere', () => {
    const view = viewModel(new Map(Object.entries({ a: 'one', b: '', c: 'three' })));
    const frames = concatBytes([...view.frames()]);
    const restore = (bytes: Uint8Array): void => {
      const rows = new GroupRows().beginImport();
      for (const byte of bytes) rows.addFrames(Uint8Array.of(byte));
      rows.verify(view.totals);
    };
    restore(frames);
    for (const [at, byte] of frames.entries()) {
      expect(() => restore(frames.subarray(0, at))).toThrow('Corrupted');
      expect(() => restore(frames.with(at, byte ^ 1))).toThrow('Corrupted');
    }
  });
});

it('rows wait in memory while the disk is full, up to a limit', async () => {
  const [group, database] = [new GroupRows(), new MemoryDatabase()];
  database.write = () => false;
  database.backOff = async () => void Reflect.deleteProperty(database, 'write');
  group.useEngine(() => database);
  const rows = group.forMachine(7);
  for (let at = 0; at < 20; at++) rows.set(String(at), new Uint8Array(2 ** 20));
  expect(group.isFull).toBe(true);
  await group.drain();
  expect(group.isFull).toBe(false);
  expect(rows.list(EVERYTHING, Infinity)).toHaveLength(20);
});

it('while a view writes back its dirty items, a writer never waits for more than a part of them', async () => {
  const group = new GroupRows();
  const rows = group.forMachine(7);
  const sources = new TextSources(rows);
  for (let at = 0; at < 100; at++) sources.change(`dirty ${at}`, 'x'.repeat(2 ** 17));
  const stepsWithWrites = new Set<number>();
  let step = 0;
  const view = group.openView();
  const saving = view.drain(() => setImmediate().then(() => void step++)).finally(() => view.close());
  for (let at = 0; at < 300; at++) {
    await group.drain();
    rows.set(`row ${at}`, new Uint8Array(2 ** 16));
    stepsWithWrites.add(step);
  }
  await saving;
  expect(stepsWithWrites.size).toBeGreaterThan(80);
});

it('a scan skips the ranges that are known to be empty, until a row is set there', () => {
  const gaps = new Gaps();
  const divide = (isReversed = false) =>
    gaps.divide({ from: 'a', to: 'z', isReversed }).map(({ from, to }) => `${from}-${to}`);
  gaps.add({ from: 'a', to: 'c' });
  gaps.add({ from: 'c', to: 'f' });
  gaps.add({ from: 'p', to: 'x', isReversed: true });
  expect(divide()).toEqual(['f-p', 'x-z']);
  for (const key of ['d', 'r', 'x']) gaps.fill(key);
  expect(divide(true)).toEqual(['x-z', 'd-r\0']);
});
