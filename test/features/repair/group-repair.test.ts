import { MAX_LINKED_REPAIRS, type RepairClient } from 'decoraft/internal/features/repair';
import { encodeProposal, machineId } from 'decoraft/internal/protocol';
import { expect, it, vi } from 'vitest';
import { GroupRepair } from '../../../packages/cli/src/history/repair/group-repair.js';
import type { Victim } from '../../../packages/cli/src/history/repair/plan.js';
import { toEntry } from '../../support/replicas.js';

function createVictim(key: string, edit: Partial<Victim> = {}): Victim {
  const repair = encodeProposal(
    toEntry({
      kind: 'repair.entity',
      machine: machineId('accounts'),
      key,
      changedAt: 1,
      sinceMs: 1,
      record: new Uint8Array(),
      clearsTables: false,
      rows: [],
      operator: '',
    }),
  );
  const encoded = Buffer.from(repair).toString('base64');
  const shared = { part: 'main', difference: [], hasOtherResults: false, linkedSet: 'ada' };
  return { ...shared, name: key, repair: encoded, ...edit };
}

/** Returns the keys of each entry that the command line proposes, and the reason for each key that it skips. */
async function apply(victims: readonly Victim[]) {
  const repair = vi.fn<RepairClient['repair']>(async () => ({ kind: 'repaired', index: 2 }));
  const history = { signal: new AbortController().signal };
  const options = { client: { repair }, history, planned: { victims }, withResults: false };
  const group = new GroupRepair(options as unknown as ConstructorParameters<typeof GroupRepair>[0]);
  await group.apply();
  const entries = repair.mock.calls.map(([, proposal]) =>
    (proposal.kind === 'repair.entity' ? [proposal] : proposal.repairs).map(({ key }) => key),
  );
  const reasons = [...group.results.values()].flatMap(({ result }) =>
    result.kind === 'refused' ? result.reason : [],
  );
  return { entries, reasons };
}

const UNLINKED = { linkedSet: undefined };

it('proposes one entry for the linked keys, and one for each other key', async () => {
  const victims = [createVictim('ada'), createVictim('cy', UNLINKED), createVictim('bob')];
  expect(await apply(victims)).toEqual({ entries: [['ada', 'bob'], ['cy']], reasons: [] });
});

it.each<Partial<Victim>>([
  { obstacle: 'it is a single machine', repair: undefined },
  { hasOtherResults: true },
  { hasOtherResults: true, repair: undefined },
  { doubtIndex: 7 },
])('repairs none of the linked keys if one has %o', async (edit) => {
  const victims = [createVictim('ada'), createVictim('bob', edit), createVictim('cy', UNLINKED)];
  const { entries, reasons } = await apply(victims);
  expect(entries).toEqual([['cy']]);
  expect(reasons[0]).toContain('it is linked with bob');
});

it('repairs none of the linked keys if one entry cannot have them all', async () => {
  const victims = Array.from({ length: MAX_LINKED_REPAIRS + 1 }, (_, at) => createVictim(`k${at}`));
  const { entries, reasons } = await apply(victims);
  expect(entries).toEqual([]);
  expect(reasons).toHaveLength(victims.length);
});
