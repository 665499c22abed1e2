import { expect, it } from 'vitest';
import { defineMigration } from '../../support/releases.js';
import { EntityLog } from './entity-log.js';
import { Seat } from './generated/operations.js';

/** Returns version 3 of a seat, whose version 2 throws in one hook for the key `ill`. */
function createVersions(bug: { hook: string }): typeof Seat {
  class Second extends Seat {
    override migrate(notes: string[]): string[] {
      this.refuse('migrate');
      return notes;
    }

    override restored(): void {
      this.refuse('restored');
    }

    protected override refuse(hook: string): void {
      if (hook === bug.hook && this.key === 'ill') throw new Error(`${hook} has a bug`);
    }
  }
  class Third extends Second {}
  defineMigration(Second, Seat);
  defineMigration(Third, Second);
  return Third;
}

it.each(['snapshot', 'restore'])('a command fails if %s() refuses its fields', (hook) => {
  const log = new EntityLog(Seat);
  log.call('note', 'old', 'kept');
  for (const key of ['old', 'new']) expect(log.call('note', key, hook)).toContain(`${hook} refuses`);
  expect(log.query('read', 'old')).toEqual(['kept']);
  expect(log.status.count).toBe(1);
});

it.each(['migrate', 'snapshot', 'restore', 'restored'])(
  'an entity that a new %s() refuses is named, and loses nothing until the next version',
  (hook) => {
    const bug = { hook: '' };
    const log = new EntityLog(createVersions(bug));
    for (const key of ['ill', 'well']) log.call('note', key, 'kept');
    log.activate(2);
    bug.hook = hook;
    expect(log.append({ kind: 'advance-time' }).effects).toMatchObject([
      { kind: 'entity-failed', key: 'ill' },
    ]);
    expect(log.replica.entities.describeFailed()).toEqual([expect.stringContaining(': "ill";')]);
    expect(log.query('read', 'well')).toEqual(['kept']);

    // Only the twin restarts with the corrected code.
    bug.hook = '';
    expect(log.call('note', 'ill', 'refused')).toContain(`${hook} has a bug`);
    log.append({ kind: 'close-session', session: log.session });
    log.activate(3);
    log.append({ kind: 'advance-time' });
    expect(log.query('read', 'ill')).toEqual(['kept', 'ada left']);
    expect(log.replica.entities.describeFailed()).toEqual([]);
  },
);
