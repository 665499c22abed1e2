import type { Steps } from 'decoraft';
import { defineOperations, getDefinition } from 'decoraft/internal/state-machine';
import { Booking, Venue } from './generated/operations.js';

/** The second release, with another first and last step in each venue. */
export class PoliteBooking extends Booking {
  protected override *hold(venue: string, seat: number): Steps<number> {
    yield* this.asSystem.call(Venue, 'venues', venue).record(this.key, 'greet');
    return yield* super.hold(venue, seat);
  }

  protected override *settle(venue: string, seat: number, action: 'release' | 'sell'): Steps<void> {
    yield* super.settle(venue, seat, action);
    yield* this.asSystem.call(Venue, 'venues', venue).record(this.key, 'thank');
  }
}

const { table } = getDefinition(Booking);
const { fingerprint, id } = table.code!;
defineOperations(PoliteBooking, table, {
  code: { id: 'polite', release: 2, fingerprint: { ...fingerprint, 'command start': 'polite' } },
  releases: [{ id, number: 1, load: () => Booking }],
});
