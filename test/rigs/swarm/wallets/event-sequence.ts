import { check, createViolation, type Run } from '../feature.js';

/** Checks that the numbered events of one wallet arrive once, in order and without gaps. */
export class EventSequence {
  readonly #run: Run;
  readonly #name: string;
  readonly #key: string;
  #first = Infinity;
  #last = 0;
  /** Commands above this number are known to follow the subscription. */
  #lastCommand = Infinity;

  constructor(run: Run, name: string, key: string) {
    this.#run = run;
    this.#name = `${name} of ${key}`;
    this.#key = key;
  }

  /** Must be called when the subscription is confirmed. */
  begin(): this {
    this.#lastCommand = this.#run.books.commands.length;
    return this;
  }

  /** Must be called at a gap that was reported. The events after it are checked like those of a new subscription. */
  restart(): void {
    this.#first = Infinity;
    this.#last = 0;
    this.begin();
  }

  /** Never throws: the client would catch the errors of a listener. */
  receive(number: number): void {
    if (this.#last > 0 && number !== this.#last + 1)
      this.#run.fail(
        createViolation('gapless-events', `${this.#name} received event ${number} after ${this.#last}`),
      );
    this.#run.note();
    this.#first = Math.min(this.#first, number);
    this.#last = number;
  }

  assertComplete(): void {
    const { commands, statements } = this.#run.books;
    const later = commands.slice(this.#lastCommand).filter(({ key }) => key === this.#key);
    const first = Math.min(...later.map(({ count = Infinity }) => count));
    const last = statements.get(this.#key)!.count;
    const finding = `${this.#name} received the events ${this.#first} to ${this.#last}, not ${first} to ${last}`;
    check(this.#first <= first && (this.#last === 0 || this.#last === last), 'gapless-events', finding);
  }
}
