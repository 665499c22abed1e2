import { cmd, DecoraftError, index, ref, StateMachine } from 'decoraft';
import { z } from 'zod';
import { causeBug } from '../../../../support/bug.js';

export class Slot extends StateMachine {
  static readonly entities = 'slots';
  private room: string | undefined = undefined;

  @index({ unique: true }) byRoom(): { key: string } | undefined {
    return this.room === undefined ? undefined : { key: this.room };
  }

  @cmd({ creates: true }) take(room?: string): void {
    this.room = room;
  }

  @cmd refuse(): void {
    throw new Error('This slot is taken; try another.');
  }
}

class SoldOut extends Error {
  readonly code = 'NotFound';
}

export class Room extends StateMachine {
  @cmd({ input: [z.string().min(1, 'Enter a name.')] }) rename(name: string): string {
    return name;
  }

  @cmd fail(how: string): void {
    if (how === 'Error') throw new Error('Closed: come back; we open at 9.');
    if (how === 'RangeError') throw new RangeError('Too many seats.');
    if (how === 'own class') throw new SoldOut('Sold out.');
    if (how === 'empty Error') throw new Error('');
    if (how === 'DecoraftError') throw new DecoraftError('NotFound', 'no row 7; rebuild the index');
    if (how === 'bug') causeBug();
    if (how === 'library') z.string().parse(5);
    if (how === 'Node.js') atob('%');
    if (how === 'timer') this.schedule(Number.NaN, 'fail', how);
    if (how === 'limit') for (let week = 0; week < 104; week++) ref(Slot, `week ${week}`).take();
    if (how === 'missing entity') ref(Slot, 'missing').refuse();
    if (how === 'unique index') for (const key of ['a', 'b']) ref(Slot, key).take('oak');
    if (how !== 'other entity') return;
    ref(Slot, 'a').take();
    ref(Slot, 'a').refuse();
  }
}
