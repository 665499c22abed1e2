import { cmd, event, qry, StateMachine, sub } from 'decoraft';

export class Ledger extends StateMachine {
  static override readonly access = 'everybody';
  static override readonly roles = ['clerk'];

  private count = 0;

  @sub onBooked = event<() => { number: number; text: string }>();
  @sub onTagged = event<(tag: string) => Date>();
  @sub({ roles: ['auditor'] }) onAudited = event<() => string>();

  // decoraft-allow deferred-command-public: tests call it in both ways
  @cmd book(text: string): number {
    const number = ++this.count;
    try {
      this.onBooked().notify({ number, text });
    } catch {
      // A full subscription must refuse the command anyway.
    }
    if (text === 'wrong') throw new Error('not booked');
    return number;
  }

  @cmd bookLater(delayMs: number, text: string): void {
    this.schedule(delayMs, 'book', text);
  }

  @cmd tag(tag: string): void {
    this.onTagged(tag).notify(new Date(7));
  }

  @qry getCount(): number {
    return this.count;
  }
}

/** A later build with another event. */
export class ClosingLedger extends Ledger {
  @sub onClosed = event<() => boolean>();

  @cmd close(): void {
    this.onClosed().notify(true);
  }
}

/** A later version whose event has another type. */
export class TextLedger extends StateMachine {
  private count = 0;

  @sub onBooked = event<() => string>();

  @cmd book(text: string): number {
    this.onBooked().notify(text);
    return ++this.count;
  }
}
