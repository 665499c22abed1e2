import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import * as Y from 'yjs';
import { Room } from '../../examples/editor/dist/room.js';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

async function openRoom() {
  const stored = {
    with: () => ({ live: { getSharing: () => ({ subscribe: () => undefined }) } }),
    getSharing: async () => ({ version: 1, editors: new Set(['ada']) }),
    claim: async () => 1,
    read: async () => [],
    append: vi.fn(async (_epoch: number, _row: Uint8Array) => undefined),
  };
  const { signal } = new AbortController();
  const room = new Room(stored as never, signal, 100);
  await room.enter('ada', signal);
  return { room, signal, stored, ydoc: new Y.Doc() };
}

it('a room admits no stranger', async () => {
  const { room, signal } = await openRoom();
  await expect(room.enter('eve', signal)).rejects.toMatchObject({ code: 'PermissionDenied' });
  expect(['ada', 'eve'].map((user) => room.isOpenTo(user))).toEqual([true, false]);
});

it('a room applies nothing of a damaged update', async () => {
  const { room, ydoc } = await openRoom();
  ydoc.getText().insert(0, 'ghost');
  expect(() => room.save(Y.encodeStateAsUpdate(ydoc).slice(0, -1))).toThrow('Unexpected end');
  expect(room.ydoc.getText().toJSON()).toBe('');
});

it('deleted text does not fill a document, and each save fits into a row', async () => {
  const { room, stored, ydoc } = await openRoom();
  ydoc.on('update', (update: Uint8Array) => void room.save(update));
  for (let round = 0; round < 5; round++) {
    ydoc.getText().delete(0, ydoc.getText().length);
    ydoc.getText().insert(0, 'x'.repeat(600_000));
  }
  await vi.runAllTimersAsync();
  expect(stored.append.mock.calls.map(([, row]) => row.length < 1_000_000)).toEqual([true]);
  expect(() => ydoc.getText().insert(0, 'x'.repeat(600_000))).toThrow('the document is full');
});
