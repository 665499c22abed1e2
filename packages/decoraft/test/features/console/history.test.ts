import { expect, test } from 'vitest';
import { CommandHistory } from '../../../src/features/console/index.js';
import { machineId, operationId, type Outcome } from '../../../src/toolkit/protocol/index.js';
import { encodeValue } from '../../../src/toolkit/rpc/index.js';
import { FIRST_SEMANTICS } from '../../../src/toolkit/state-machine/semantics/versions.js';

const CALL = { machine: machineId('users'), operation: operationId('set'), args: encodeValue([]) };
const POSITION = {
  indexOffset: 0,
  ordinal: 0,
  term: 1,
  time: 0,
  seed: new Uint8Array(16),
  cause: 'timer' as const,
  session: undefined,
  principal: undefined,
  semantics: FIRST_SEMANTICS,
  transientError: undefined,
};

function add(history: CommandHistory, index: number, outcome: Outcome): void {
  history.add(undefined, CALL, { ...POSITION, index, ordinals: { next: 0 } }, outcome);
}

test.each([499, 700, 999, 1_700])(
  'keeps copies of the latest 500 of %i commands and a large one',
  (count) => {
    const history = new CommandHistory();
    const values = [...Array.from({ length: count }, (_, at) => at), 'x'.repeat(3_000)].map((value) =>
      encodeValue(value),
    );
    for (const [index, value] of values.entries()) add(history, index, { kind: 'value', value });

    for (const value of values) value.fill(0);

    const results = Array.from(history.newestFirst(), ({ result }) => result);
    const small = Array.from({ length: 499 }, (_, age) => String(count - 1 - age));
    expect(results).toEqual(['<3003 bytes>', ...small]);
  },
);

test('never hides a failed command, and shortens its message', () => {
  const history = new CommandHistory();
  const error = {
    kind: 'error',
    code: 'Internal',
    message: 'é'.repeat(3_000),
    data: encodeValue(null),
  } as const;
  add(history, 1, error);
  add(history, 2, { kind: 'value', value: encodeValue(1) });

  expect([...history.newestFirst(() => true)]).toMatchObject([
    { index: 1, hasFailed: true, result: `${'é'.repeat(2_048)}…`, principal: undefined, session: undefined },
  ]);
});
