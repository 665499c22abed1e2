import { cmd, index, ref, type Secret, StateMachine, table, type Unchecked } from 'decoraft';

export interface Goods {
  text: string;
  amount: number;
  big: bigint;
  when: Date | undefined;
  bytes: Uint8Array;
  prices: Map<string, Set<bigint>>;
  either: string | Date | null | undefined;
  anything: unknown;
}

export class Shelf extends StateMachine {
  name = '';
  opened = new Date(0);
  code: Secret | undefined = undefined;
  latest: Goods | undefined = undefined;
  goods = table<number, Goods>();

  @index({ unique: true }) byName() {
    return { key: this.name || this.key };
  }

  // decoraft-allow type-unchecked: a checked argument could not have NaN
  @cmd put(goods: Unchecked<Goods>, code?: Secret): void {
    this.latest = goods;
    this.code = code;
    this.goods.set(this.goods.size, goods);
  }

  @cmd removeIn(delayMs: number): void {
    this.schedule(delayMs, 'remove');
  }

  @cmd remove(): void {
    this.destroy();
  }
}

export class Depot extends StateMachine {
  total = 0;
  items = new Map<string, { name: string }>();

  @cmd add(id: string, name: string): void {
    this.total += 1;
    this.items.set(id, { name });
  }
}

export class Jug extends StateMachine {
  cents = 0;

  @cmd pour(to: string, cents: number): void {
    this.cents -= cents;
    this.send(Jug, 'jugs', to).fill(cents);
  }

  @cmd({ internal: true }) fill(cents: number): void {
    this.cents += cents;
  }
}

export class Urn extends StateMachine {
  static readonly partitioned = true;

  cents = 0;

  @cmd pour(to: string, cents: number): void {
    this.cents -= cents;
    ref(Urn, 'urns', to).fill(cents);
  }

  @cmd({ internal: true }) fill(cents: number): void {
    this.cents += cents;
  }
}

/** The users of `docs/copies/dump.md`. */
export class Patron extends StateMachine {
  joined = new Date(0);
  orders = table<string, { cents: number }>();

  @cmd join(): void {
    this.joined = new Date(this.context.time);
  }
}
