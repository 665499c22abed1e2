import { expect, it } from 'vitest';
import { GroupState, MemberDirectory } from '../../../src/toolkit/host/index.js';
import { toIndex, type StoredSnapshot, toTerm } from '../../../src/toolkit/raft/index.js';
import { decodeValue, encodeValue } from '../../../src/toolkit/rpc/index.js';
import { Replica } from '../../../src/toolkit/state-machine/index.js';
import { EmptyLog } from './empty-log.js';

/**
 * A log whose newest snapshot turns out to be damaged after its last byte. It then has no other snapshot, or
 * is damaged itself.
 */
class DamagedLog extends EmptyLog {
  reads = 0;
  closed = 0;
  readonly #thenRefuses: boolean;
  readonly #image: Uint8Array;

  constructor(image: Uint8Array, thenRefuses: boolean) {
    super();
    this.#image = image;
    this.#thenRefuses = thenRefuses;
  }

  override readSnapshot(): Promise<undefined> {
    this.reads++;
    if (this.reads > 1) return this.#thenRefuses ? Promise.reject(damage()) : Promise.resolve(undefined);
    const image = this.#image;
    const stored: Pick<StoredSnapshot, 'index' | 'term' | 'chunks' | 'close'> = {
      index: toIndex(1),
      term: toTerm(1),
      async *chunks() {
        yield await Promise.resolve(image);
        throw damage();
      },
      close: () => {
        this.closed++;
        return Promise.resolve();
      },
    };
    return Promise.resolve(stored as unknown as undefined);
  }
}

const yieldToEventLoop = (): Promise<void> => Promise.resolve();
const damage = (): Error => Object.assign(new Error('the checksum does not match'), { code: 'Corrupted' });
const group = (): GroupState =>
  new GroupState(new MemberDirectory(), new Replica({ encode: encodeValue, decode: decodeValue }));

async function takeSnapshot(state: GroupState): Promise<Uint8Array> {
  state.apply({ index: toIndex(1), term: toTerm(1), kind: 'normal', data: new Uint8Array(0) });
  const view = state.view();
  const pieces: Uint8Array[] = [];
  for await (const piece of view?.chunks(() => Promise.resolve()) ?? []) pieces.push(piece.slice());
  return Buffer.concat(pieces);
}

it('a snapshot found to be damaged during its restore changes nothing, and the log provides another', async () => {
  const log = new DamagedLog(await takeSnapshot(group()), false);
  const state = group();
  await state.restoreNewest(log, yieldToEventLoop);
  expect([log.reads, log.closed, state.appliedIndex]).toEqual([2, 1, 0]);
});

it('a damaged snapshot is fatal if the log depends on it', async () => {
  const log = new DamagedLog(await takeSnapshot(group()), true);
  const state = group();
  await expect(state.restoreNewest(log, yieldToEventLoop)).rejects.toMatchObject({ code: 'Corrupted' });
  expect([log.reads, log.closed, state.appliedIndex]).toEqual([2, 1, 0]);
});
