import { cmd, index, type Secret, StateMachine, table, type Unchecked } from 'decoraft';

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
}

export class Depot extends StateMachine {
  total = 0;
  sites = new Map<string, { name: string }>();

  @cmd add(id: string, name: string): void {
    this.total += 1;
    this.sites.set(id, { name });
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
