/** Code that only reads gets the same results from views as from real objects. */
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import lodash from 'lodash';
import { describe, expect, it } from 'vitest';
import { createReplica, SharedLog, toCall, unwrap } from '../nested/support.js';
import { change, createData, READS } from './board.machine.js';
import { Board } from './generated/operations.js';

const createLog = () => new SharedLog([createReplica({ board: new Board(), boards: entities(Board) })]);

describe.each(Object.entries(READS))('%s', (name, read) => {
  const before = decodeValue(encodeValue(read(createData())));
  const after = decodeValue(encodeValue(read(lodash.tap(createData(), change))));

  it.each([
    ['board', []],
    ['boards', ['a']],
  ])('works in a query of %s, and stays current in a live query', (machine, key) => {
    const log = createLog();
    const call = toCall(`${machine}.read`, [...key, [name]]);
    const watch = () => unwrap(log.replica.watch(call, () => undefined).outcome);
    expect([unwrap(log.replica.query(call)), watch()]).toEqual([before, before]);
    log.call(`${machine}.change`, ...key);
    expect(watch()).toEqual(after);
  });

  it('shows the pending changes of a command', () => {
    expect(createLog().call('boards.changeAndRead', 'a', name)).toEqual(after);
  });
});
