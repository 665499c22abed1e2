import { rpc, RpcService } from 'decoraft';
import { DecoraftError } from 'decoraft/internal/base';

/** A person, to test validation. */
export interface Person {
  readonly name: string;
  readonly born?: Date;
  readonly tags: ReadonlySet<string>;
}

/** Test service with every kind of method. */
export class Greeter extends RpcService {
  /** Activity of each stream, for assertions. */
  readonly seen: string[] = [];
  readonly #greeting: string;

  constructor(greeting = 'hello') {
    super();
    this.#greeting = greeting;
  }

  /** Greets by name. */
  @rpc greet(name: string): string {
    return `${this.#greeting} ${name}`;
  }

  @rpc async greetPerson(person: Person, loudly = false): Promise<Person & { greeting: string }> {
    await Promise.resolve();
    const greeting = this.greet(person.name);
    return { ...person, greeting: loudly ? greeting.toUpperCase() : greeting };
  }

  /** Counts up from 1. */
  @rpc async *count(to: number): AsyncGenerator<number> {
    try {
      for (let n = 1; n <= to; n++) yield n;
      this.seen.push(`counted to ${to}`);
    } finally {
      this.seen.push('count ended');
    }
  }

  /** Waits until the caller cancels, and records it. */
  @rpc async *wait(): AsyncGenerator<string> {
    const { signal } = this.context;
    const aborted = new Promise((resolve) => signal.addEventListener('abort', resolve));
    try {
      yield 'waiting';
      await aborted;
    } finally {
      // A busy server may end the stream at the `yield`, before it has requested another item.
      if (signal.aborted) this.seen.push('waited');
    }
  }

  @rpc bytes(length: number): Uint8Array {
    return new Uint8Array(length);
  }

  @rpc size(bytes: Uint8Array): number {
    return bytes.length;
  }

  /** Returns the caller's metadata as the handler sees it, before and after an await. */
  @rpc async whoAsks(): Promise<(string | undefined)[]> {
    const before = this.context.metadata['user'];
    await new Promise((resolve) => setImmediate(resolve));
    return [before, this.context.metadata['user']];
  }

  @rpc async remaining(): Promise<number | undefined> {
    await Promise.resolve();
    return this.context.remainingMs;
  }

  @rpc fail(how: 'coded' | 'unknown code' | 'secret' | 'unsendable'): string {
    if (how === 'coded') throw new DecoraftError('NotFound', 'unknown name', { data: { tried: 2 } });
    if (how === 'unknown code') throw new DecoraftError('TooLate' as 'Internal', 'it is');
    if (how === 'secret') throw new Error('the password is 1234');
    return (() => 'a function') as unknown as string;
  }

  @rpc async *failLater(after: number): AsyncGenerator<number> {
    for (let n = 1; n <= after; n++) yield n;
    throw new DecoraftError('NotFound', `no items after ${after}`);
  }

  @rpc async sum(values: AsyncIterable<number>): Promise<number> {
    let sum = 0;
    for await (const value of values) sum += value;
    return sum;
  }

  /** Reads the given number of items and ignores the rest. */
  @rpc async take(count: number, values: AsyncIterable<string>, ...suffixes: string[]): Promise<string[]> {
    const taken: string[] = [];
    if (count === 0) return taken;
    for await (const value of values) {
      if (taken.push(value + suffixes.join('')) === count) break;
    }
    return taken;
  }

  @rpc async *echo(values: AsyncIterable<string>, prefix = ''): AsyncIterable<string> {
    for await (const value of values) yield prefix + value;
  }

  @rpc async *tenants(values: AsyncIterable<number>): AsyncGenerator<string | undefined> {
    for await (const value of values) yield `${value} ${this.context.metadata['user']}`;
  }
}
