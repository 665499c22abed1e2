import { findTable, PLACEMENT_NAME } from 'decoraft/internal/features/placement';
import { expect, it } from 'vitest';
import { defineRelease } from '../../support/releases.js';
import { createReplica } from '../../toolkit/state-machine/nested/support.js';
import { Memo } from '../../toolkit/state-machine/partitions/generated/operations.js';
import { GroupLog } from '../split/group-log.js';

// Any class can stand for the table, which the search finds by its name.
class OldTable extends Memo {}
class NewTable extends OldTable {}
defineRelease(OldTable);
defineRelease(NewTable, OldTable);

it('finds the placement table of the active release, although the node has a newer one', () => {
  const log = new GroupLog('main', undefined, createReplica({ [PLACEMENT_NAME]: new NewTable() }));
  const earlier = createReplica({ [PLACEMENT_NAME]: new OldTable() });
  log.append({ ...earlier.upgrades.createFirstProposal(), onlyFirst: false });
  expect(findTable(log)?.constructor).toBe(OldTable);
});
