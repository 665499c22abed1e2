import { planRollback } from 'decoraft/internal/state-machine';
import { expect, it } from 'vitest';
import { GroupLog } from '../../../features/split/group-log.js';
import { defineRelease } from '../../../support/releases.js';
import { createReplica } from './chat-builds.js';
import { createBuild, type Types } from './typed-builds.js';

function preview(before: Types, after: Types): readonly string[] {
  const Older = createBuild('notes', before).Machine;
  const Newer = createBuild('notes', after).Machine;
  defineRelease(Older);
  defineRelease(Newer, Older);
  const first = new GroupLog('main', undefined, createReplica({ notes: new Older() }));
  const replica = createReplica({ notes: new Newer() });
  replica.restore(first.replica.snapshot());
  const log = new GroupLog('main', undefined, replica);
  return planRollback(log.replica, {}).flatMap(({ step }) => step.notes);
}

const OLD = { parameters: ['{ text: string }'] };

it('the preview of a rollback names the calls that the old release refuses', () => {
  const refusal = 'notes: Services and clients stay new, and release 1 may refuse their calls of these';
  expect(preview(OLD, { parameters: ['{ text: string; owner?: string }'] })).toEqual([
    `${refusal} queries: read [argument 1 (value0.owner)]`,
    `${refusal} commands: write [argument 1 (value0.owner)]`,
    `${refusal} events: onNotified [argument 1 (value0.owner)]`,
  ]);
  expect(preview({ ...OLD, result: 'string | null' }, { ...OLD, result: 'string' })).toContain(
    `${refusal} queries: read [result]`,
  );
  expect(preview({ ...OLD, result: 'string' }, { ...OLD, result: 'string | null' })).toEqual([]);
});
