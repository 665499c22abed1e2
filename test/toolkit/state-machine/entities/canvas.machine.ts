import { cmd, qry, StateMachine } from 'decoraft';

const SIZE = 100_000;

/** Grows without large arguments. */
export class Canvas extends StateMachine {
  protected layers: (string | Uint8Array | number[])[] = [];

  @cmd add(kind: string): void {
    if (kind === 'text') this.layers.push('.'.repeat(SIZE));
    if (kind === 'bytes') this.layers.push(new Uint8Array(SIZE));
    if (kind === 'numbers') this.layers.push(Array.from({ length: SIZE / 16 }, () => 0.5));
    if (kind === 'timer') this.schedule(60_000, 'add', '.'.repeat(SIZE));
  }

  @qry count(): number {
    return this.layers.length;
  }
}

export class LargeCanvas extends Canvas {
  protected preview = new Uint8Array(SIZE);
}
