import { cmd, qry, StateMachine } from 'decoraft';

/** The seat is taken by another guest. */
export class Taken extends Error {
  readonly code = 'Taken';

  constructor(readonly data: { readonly by: string; readonly since: Date }) {
    super(`taken by ${data.by}`);
  }
}

/** The show is sold out. */
export class Full extends Error {
  readonly code = 'Full';
}

export class Seats extends StateMachine {
  private readonly taken = new Map<number, { readonly by: string; readonly since: Date }>();

  /**
   * @throws {Taken} If another guest has the seat.
   * @throws {Full} If all seats are taken.
   * @throws {RangeError} If the seat does not exist.
   */
  @cmd take(seat: number, by: string): void {
    if (seat < 0) throw new RangeError(`no seat ${seat}`);
    const sitting = this.taken.get(seat);
    if (sitting) throw new Taken(sitting);
    if (this.taken.size >= 2) throw new Full('all seats are taken');
    this.taken.set(seat, { by, since: new Date(this.context.time) });
  }

  /** @throws {Full} If all seats are taken. */
  @qry free(): number {
    if (this.taken.size >= 2) throw new Full('all seats are taken');
    return 2 - this.taken.size;
  }
}
