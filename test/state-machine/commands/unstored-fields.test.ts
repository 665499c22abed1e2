/** Fields that are not state keep their classes and shared memory, also through the copies of a command. */
import { cmd, derived, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { expect, it } from 'vitest';

/** Each subclass counts its calls. */
class Counter extends StateMachine {
  protected total = 0;

  @cmd count(): number {
    return this.add();
  }

  protected add(): number {
    return 0;
  }
}

class WithBuffer extends Counter {
  private bytes = Buffer.alloc(0);

  override snapshot(): string {
    return this.bytes.toString('base64');
  }

  override restore(text: string): void {
    this.bytes = Buffer.from(text, 'base64');
  }

  protected override add(): number {
    return (this.bytes = Buffer.from(`${this.bytes.toString()}x`)).length;
  }
}

class WithView extends Counter {
  private memory = new ArrayBuffer(4);
  @derived private view = new Uint32Array(this.memory);

  override restored(): void {
    this.view = new Uint32Array(this.memory);
  }

  protected override add(): number {
    this.view[0]! += 1;
    return new Uint32Array(this.memory)[0]!;
  }
}

class Stack extends Array<number> {
  peek(): number {
    return this.at(-1) ?? 0;
  }
}

class WithSubclass extends Counter {
  @derived private stack = new Stack();

  override restored(): void {
    (this.stack = new Stack()).push(this.total);
  }

  protected override add(): number {
    this.total = this.stack.peek() + 1;
    this.restored();
    return this.total;
  }
}

class WithGetter extends Counter {
  @derived private figures = {
    last: 0,
    get next(): number {
      return this.last + 1;
    },
  };

  override restored(): void {
    this.figures.last = this.total;
  }

  protected override add(): number {
    return (this.total = this.figures.last = this.figures.next);
  }
}

/** Relies on a new instance for each waking. */
class WithFunction extends Counter {
  @derived private index = { size: 0, step: () => 1 };

  override restored(): void {
    this.index.size += this.total;
  }

  protected override add(): number {
    return (this.total = this.index.size += this.index.step());
  }
}

class Leaking extends Counter {
  @derived private summary = {};
  private history: object[] = [];

  override restored(): void {
    this.summary = { pattern: /a/ };
  }

  protected override add(): number {
    return this.history.push(this.summary);
  }
}

const TYPES: (typeof Counter)[] = [WithBuffer, WithView, WithSubclass, WithGetter];
for (const type of [...TYPES, WithFunction, Leaking])
  defineOperations(type, 'machine Counter\ncmd count(): number');

const countToFour = (counter: Pick<Counter, 'count'>): number[] =>
  Array.from({ length: 4 }, () => counter.count());

it.each(TYPES)('a single machine counts: %o', (type) => {
  expect(countToFour(testMachine(new type()))).toEqual([1, 2, 3, 4]);
});

it.each([...TYPES, WithFunction])('an entity counts: %o', (type) => {
  expect(countToFour(testMachine(entities(type)).get('a'))).toEqual([1, 2, 3, 4]);
});

it('refuses to store what restored() has built, unless it is data', () => {
  expect(() => testMachine(entities(Leaking)).get('a').count()).toThrow('cannot store an instance of RegExp');
});
