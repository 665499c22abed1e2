import { expect, it } from 'vitest';
import { ByteReader, ByteWriter } from '../../../src/toolkit/base/index.js';
import type { MachineId, OperationId, TimerId } from '../../../src/toolkit/protocol/index.js';
import { readTimers, writeTimers } from '../../../src/toolkit/state-machine/snapshot/replica-snapshot.js';
import type { PendingMachineTimers, Timer } from '../../../src/toolkit/state-machine/timers/timers.js';

const timer = (id: number, dueMs = 5): Timer => ({
  machine: 7 as MachineId,
  id: id as TimerId,
  dueMs,
  operation: 9 as OperationId,
  args: Uint8Array.of(1, 2),
});

function encodeTimers(nextId: number, ...waiting: readonly Timer[]): ByteReader {
  const of: PendingMachineTimers = { machine: 7 as MachineId, nextId: nextId as TimerId, waiting };
  const writer = new ByteWriter();
  writeTimers(writer, [of]);
  return new ByteReader(writer.finish());
}

it('reads back the timers it wrote, and the next ID of machines without pending timers', () => {
  expect(readTimers(encodeTimers(4, timer(1), timer(3, 0.5)))).toEqual([
    { machine: 7, nextId: 4, waiting: [timer(1), timer(3, 0.5)] },
  ]);
  expect(readTimers(encodeTimers(9))).toEqual([{ machine: 7, nextId: 9, waiting: [] }]);
});

it.each<[string, number, readonly Timer[], string]>([
  ['an ID above the next one', 3, [timer(3)], 'ID 3 is out of order or above 2'],
  ['a duplicate ID', 9, [timer(3), timer(3)], 'ID 3 is out of order'],
  ['an infinite due time', 9, [timer(1, Infinity)], 'timer 1 is due at Infinity'],
  ['NaN as due time', 9, [timer(1, NaN)], 'timer 1 is due at NaN'],
  ['a negative due time', 9, [timer(1, -1)], 'timer 1 is due at -1'],
])('rejects %s', (_, nextId, waiting, message) => {
  expect(() => readTimers(encodeTimers(nextId, ...waiting))).toThrow(message);
});
