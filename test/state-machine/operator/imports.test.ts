import { Secret } from 'decoraft';
import { IMPORT_DATA, IMPORT_MACHINE, type TimerId } from 'decoraft/internal/protocol';
import { encodeImportedData } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { expect, it, vi } from 'vitest';
import { interruptAt } from '../../support/interrupt.js';
import { Cell } from '../nested/generated/operations.js';
import { createReplica, SharedLog } from '../nested/support.js';
import { createCall } from '../split/group-log.js';

it('an import keeps its timers if a fault ends the check for nondeterminism', () => {
  const tables = [{ field: 'rows', rows: [[1, 1]] }] as const;
  const timers = [{ id: 1 as TimerId, dueMs: 1e9, command: 'run', args: [[]] }];
  const data = new Secret(encodeImportedData({ kind: 'part', fields: {}, tables, timers }));
  const call = createCall(IMPORT_DATA.name, ['cells', 'a', data, true, undefined, undefined], IMPORT_MACHINE);
  const timerCounts = new Set<number>();
  for (let point = 1; point < 20; point++) {
    const replica = createReplica({ cells: entities(Cell) }, { onNondeterminism: vi.fn<() => void>() });
    const log = new SharedLog([replica]);
    log.call('cells.run', 'a', []);
    replica.calls.supervisor.runLogged = (_call, _position, body) => {
      const result = interruptAt(point, body);
      return result.kind === 'fault' ? { kind: 'threw', thrown: new Error('stopped') } : result;
    };
    const origin = { session: log.session, acknowledged: 1, sequence: 2 };
    const { outcome } = log.append({ kind: 'command', origin, calls: [call] });
    if (outcome.kind === 'value') timerCounts.add(replica.entities.timerCount);
  }
  expect([...timerCounts]).toEqual([1]);
});
