import { cmd, qry, StateMachine, table } from 'decoraft';

export interface Guest {
  email: string;
  wishes: string[];
}

export class GuestList extends StateMachine {
  private guests = table<number, Guest, 'email' | 'wish'>({
    indexes: {
      email: { key: (guest) => guest.email, unique: true },
      wish: { keys: (guest, seat) => guest.wishes.map((wish) => [wish, seat]), countPrefix: 1 },
    },
  });

  @cmd seat(seat: number, email: string, wishes: string[]): void {
    this.guests.set(seat, { email, wishes });
  }

  @cmd trySeat(seat: number, email: string): boolean {
    try {
      this.seat(seat, email, []);
      return true;
    } catch {
      return false;
    }
  }

  @cmd free(seat: number): void {
    this.guests.delete(seat);
  }

  @qry seats(wish: string): number[] {
    return this.guests
      .index('wish')
      .range({ prefix: [wish], limit: 100 })
      .map(({ key }) => key);
  }

  @qry count(prefix: (string | number)[]): number {
    return this.guests.index('wish').count(prefix);
  }
}
