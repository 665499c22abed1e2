import { cmd, event, index, qry, ref, StateMachine, sub, table } from 'decoraft';

export type Place = 'field' | 'rows' | 'event' | 'result' | 'timer' | 'message' | 'nested';

const PARTS = 20;

/** Turns a small argument into much data. */
export class Pad extends StateMachine {
  static override readonly roles = ['*'];

  private texts = new Map<number, string>();
  private rows = table<number, string>();

  @sub onPadded = event<() => string>();

  @cmd pad(place: Place, length: number): string {
    const text = ''.padEnd(length / PARTS);
    for (let part = 0; part < PARTS; part++) {
      if (place === 'field') this.texts.set(this.texts.size, text);
      if (place === 'rows') this.rows.set(this.rows.size, text);
      if (place === 'event') this.onPadded().notify(text);
      if (place === 'timer') this.schedule(60_000, 'ignore', text);
      if (place === 'message') this.send(Sheet, 'sheets', 'other').ignore(text);
      if (place === 'nested') ref(Sheet, 'sheets', `part ${part}`).pad('field', text.length);
    }
    return place === 'result' ? text.repeat(PARTS) : '';
  }

  /** Deletes all data, and stores one text in a field. */
  @cmd replace(length: number): void {
    this.rows.clear();
    this.texts.clear();
    this.texts.set(0, ''.padEnd(length));
  }

  @cmd({ internal: true }) ignore(_text: string): void {}

  @qry count(): number {
    return this.texts.size + this.rows.size;
  }
}

/** The same as the entities `sheets`, with a search. */
export class Sheet extends Pad {
  static override readonly access = 'everybody';

  private words: string[] = [];

  @index byWord() {
    return { keys: this.words.map((word) => [this.key.split('/')[0]!, word] as const) };
  }

  @cmd write(text: string): void {
    this.words = text.split(' ');
  }
}
