import { defineOperations, getDefinition } from 'decoraft/internal/state-machine';
import { Tour } from './generated/operations.js';

/** The second release, without the bug after the charges. */
export class CorrectedTour extends Tour {
  protected override printTickets(): void {}
}

const { table } = getDefinition(Tour);
const { fingerprint, id } = table.code!;
defineOperations(CorrectedTour, table, {
  code: { id: 'corrected', release: 2, fingerprint: { ...fingerprint, 'command start': 'corrected' } },
  releases: [{ id, number: 1, load: () => Tour }],
});
