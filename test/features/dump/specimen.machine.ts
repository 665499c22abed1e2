import { cmd, StateMachine, table, type Unchecked } from 'decoraft';

export interface Twig {
  size: number;
  twigs: Twig[];
}

/** One property for each type of field. */
export interface Traits {
  label: string;
  stage: 'new' | 'old';
  flag: boolean;
  whole: number;
  fraction: number;
  extreme: number;
  cents: bigint;
  wide: bigint;
  huge: bigint;
  born: Date;
  bytes: Uint8Array;
  maybe?: number | null | undefined;
  tags: string[];
  amounts: bigint[];
  dates: Set<Date>;
  pair: [string, number];
  address: { city: string; zip?: number; bank: { cents: bigint } };
  lines: { count: number }[];
  prices: Map<string, bigint>;
  scores: Record<string, number>;
  either: string | number | boolean | null | undefined;
  numeral: number | bigint;
  due: Date | 'never';
  payment: { kind: 'card'; fee: number } | { kind: 'cash' };
  tree: Twig;
  loose: unknown;
  extra: unknown;
}

export class Specimen extends StateMachine {
  cents = 0n;
  traits = table<number, Traits>();
  visits = table<[string, number], number>();

  // decoraft-allow type-unchecked: a checked argument could not have NaN
  @cmd put(traits: Unchecked<Traits>): void {
    this.cents = traits.cents;
    this.traits.set(traits.whole, traits);
    this.visits.set(traits.pair, traits.whole);
  }
}
