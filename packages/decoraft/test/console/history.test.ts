import { CommandHistory } from '#console';
import { machineId, operationId } from '#protocol';
import { encodeValue } from '#rpc';
import { expect, test } from 'vitest';

const CALL = { machine: machineId('users'), operation: operationId('set'), args: encodeValue([]) };
const POSITION = { ordinal: 0, term: 1, time: 0, seed: 0, session: undefined, principal: undefined };

test('the latest 500 commands no longer refer to their messages after detach()', () => {
  const history = new CommandHistory();
  const values = [...Array.from({ length: 700 }, (_, at) => at), 'x'.repeat(3_000)].map(encodeValue);
  for (const [index, value] of values.entries()) {
    history.add(undefined, CALL, { ...POSITION, index, ordinals: { next: 0 } }, { kind: 'value', value });
  }

  history.detach();
  for (const value of values) value.fill(0);

  const results = Array.from(history.newestFirst(), ({ result }) => result);
  expect(results).toEqual(['<3003 bytes>', ...Array.from({ length: 499 }, (_, age) => String(699 - age))]);
});

test('maintenance copies commands only after the load has ended', () => {
  const history = new CommandHistory();
  const value = encodeValue(1);
  const readNewest = (): unknown => [...history.newestFirst()][0]?.result;
  const add = (): void =>
    history.add(undefined, CALL, { ...POSITION, index: 1, ordinals: { next: 0 } }, { kind: 'value', value });
  for (let count = 0; count < 600; count++) add();

  history.maintain();
  value[0] = 2;
  history.maintain();
  value[0] = 3;

  expect(readNewest()).toBe('2');
});

test('detach() copies all arguments and results into one buffer', () => {
  const history = new CommandHistory();
  for (const index of [1, 2, 3]) {
    const outcome = { kind: 'value', value: encodeValue(-index) } as const;
    const call = { ...CALL, args: Uint8Array.of(index, index) };
    history.add(undefined, call, { ...POSITION, index, ordinals: { next: 0 } }, outcome);
  }

  history.detach();

  const copies: Uint8Array[] = [];
  const records = [...history.newestFirst(({ args }) => copies.push(args) === 0)];
  expect(records.map(({ result }) => result)).toEqual(['-3', '-2', '-1']);
  expect(copies).toEqual([3, 2, 1].map((index) => Uint8Array.of(index, index)));
  expect(new Set(copies.map(({ buffer }) => buffer)).size).toBe(1);
});
