import { expect, it } from 'vitest';
import type { TimerId } from '../../../src/toolkit/protocol/index.js';
import { cmd, qry, StateMachine } from '../../../src/toolkit/state-machine/index.js';

type Step = { readonly kind: 'wait'; readonly forMs: number } | { readonly kind: 'do'; words: string[] };

/** Compiled but never run: each `@ts-expect-error` must be a compile error. */
class Planner extends StateMachine {
  timer: TimerId | undefined;

  @cmd plan(name: string, given: readonly string[], unknown: unknown): void {
    this.timer = this.schedule(1_000, 'run', name, 'high');
    this.schedule(1_000, 'run', name, 'low', 3);
    this.schedule(0, 'all', 1, 2, 3);
    this.schedule(0, 'step', { kind: 'do', words: ['a'] });
    this.schedule(0, 'step', { kind: 'wait', forMs: 5 });
    this.schedule(0, 'kept', new Map([['a', new Set([1])]]), new Date(0), new Uint8Array(1));
    // Arguments are copied, so a readonly array can be passed to a mutable parameter.
    this.schedule(0, 'names', given);
    const isGone: boolean = this.cancel(this.timer);
    void isGone;

    // @ts-expect-error There is no such method.
    this.schedule(1_000, 'rum', name, 'high');
    // @ts-expect-error The method is private.
    this.schedule(1_000, 'hidden');
    // @ts-expect-error A field is not a method.
    this.schedule(1_000, 'timer');
    // @ts-expect-error An argument is missing.
    this.schedule(1_000, 'run', name);
    // @ts-expect-error There is one argument too many.
    this.schedule(1_000, 'run', name, 'low', 3, 4);
    // @ts-expect-error The argument has another type.
    this.schedule(1_000, 'run', 7, 'low');
    // @ts-expect-error The string is not one of the literals.
    this.schedule(1_000, 'run', name, 'loud');
    // @ts-expect-error The object matches neither type of the union.
    this.schedule(0, 'step', { kind: 'wait', words: ['a'] });
    // @ts-expect-error The argument is unknown.
    this.schedule(0, 'run', unknown, 'low');
    // @ts-expect-error A delay must be a number.
    this.schedule('1s', 'run', name, 'low');
    // @ts-expect-error A number is not a timer ID.
    this.cancel(1);
  }

  @cmd run(name: string, level: 'low' | 'high', times?: number): void {
    this.hidden();
    void [name, level, times];
  }

  @cmd all(...numbers: number[]): void {
    void numbers;
  }

  @cmd step(step: Step): void {
    void step;
  }

  @cmd kept(map: Map<string, Set<number>>, date: Date, bytes: Uint8Array): void {
    void [map, date, bytes];
  }

  @cmd names(names: string[]): void {
    names.push('its own');
  }

  @qry session(): number {
    // @ts-expect-error The session is undefined when a timer runs a command.
    return this.context.session;
  }

  private hidden(): void {}
}

/** Other code can call neither `schedule` nor `cancel`. */
export function outside(planner: Planner): void {
  // @ts-expect-error The method is protected.
  planner.cancel(1 as TimerId);
}

it('the compiler checks the arguments of schedule() and cancel()', () => {
  expect(new Planner()).toBeInstanceOf(StateMachine);
});
