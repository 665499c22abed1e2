import type { Random } from 'decoraft/internal/base';
import { choose, Randomness } from 'decoraft/internal/testing';

/**
 * The choices of one seed. Each has a name and random numbers of its own, so a new one changes no other.
 *
 * A focus narrows them, to repeat a failure with less, or to find a mutation sooner. With
 * `messages splits kill=4 nodes=4,5`, only these features and faults occur, on four or five nodes.
 */
export class Draws {
  readonly isFocused: boolean;
  readonly #randomness: Randomness;
  readonly #focus = new Map<string, readonly number[]>();
  readonly #drawn = new Map<string, number>();

  constructor(seed: number, focus: string) {
    this.#randomness = new Randomness(seed);
    for (const word of focus.match(/\S+/g) ?? []) {
      const [name = '', values = '1'] = word.split('=');
      this.#focus.set(name, values.split(',').map(Number));
    }
    this.isFocused = this.#focus.size > 0;
  }

  fork(name: string): Random {
    return this.#randomness.fork(`swarm: ${name}`);
  }

  /** Returns one of `usual`; or, for one seed in five without a focus, one of `rare`. */
  number(name: string, usual: readonly number[], rare = usual): number {
    const random = this.fork(name);
    const choices = random() < 0.2 && !this.isFocused ? rare : usual;
    const value = choose(random, this.#focus.get(name) ?? choices);
    this.#drawn.set(name, value);
    return value;
  }

  /** Returns one of `values` for this share of the seeds without a focus, and otherwise 0. */
  sometimes(name: string, share: number, values: readonly number[] = [1]): number {
    return this.number(name, this.fork(`has ${name}`)() < share && !this.isFocused ? values : [0]);
  }

  /** Returns an earlier choice; 0 if it was not drawn. */
  get(name: string): number {
    return this.#drawn.get(name) ?? 0;
  }

  /** Throws if the focus has a name that was not drawn. */
  assertFocusUsed(): void {
    const unused = [...this.#focus.keys()].filter((name) => !this.#drawn.has(name));
    if (unused.length > 0)
      throw new Error(`the focus names ${unused.join(', ')}, which this world does not draw`);
  }

  /** Lists all choices other than 0, in the form of a focus. */
  toString(): string {
    const drawn = [...this.#drawn].filter(([, value]) => value !== 0);
    return drawn.map(([name, value]) => (value === 1 ? name : `${name}=${value}`)).join(' ');
  }
}
