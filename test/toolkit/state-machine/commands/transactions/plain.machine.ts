import { cmd, event, StateMachine, sub, type TimerId } from 'decoraft';
import { RandomSteps } from './random-steps.js';

export const STEPS = 16;
/** The step at which a successful command would throw. */
export const NEVER = -1;

/** Above the IDs that follow from the log time in a test, so that all versions of the rules count from here. */
export const FIRST_TIMER = 1e9 as TimerId;

/** Runs random steps on its fields, events and timers, and throws before a given step. */
export class Plain extends StateMachine {
  isExotic: boolean;
  map = new Map<unknown, unknown>([
    ['b', { a: 1, b: 2 }],
    ['a', [1, 2]],
    ['c', new Date(0)],
  ]);
  set = new Set<unknown>(['c', 'a', 'b']);
  list: unknown[] = [new Uint8Array(2), this.set, 3];
  record = { d: this.map.get('b'), a: 1, b: 2 };
  count = 0;
  declare optional?: unknown;

  @sub onStep = event<() => number>();

  constructor(isExotic: boolean) {
    super();
    this.isExotic = isExotic;
  }

  @cmd run(seed: number, failAt: number): string {
    const steps = new RandomSteps(seed, [this.map, this.set, this.list, this.record], this.isExotic);
    steps.note(this.optional);
    for (let step = 0; step <= STEPS; step++) {
      if (step === failAt) throw new Error('failed');
      steps.step();
      const choice = steps.below(20);
      if (choice === 0) this.optional = steps.value();
      if (choice === 1) delete this.optional;
      if (choice === 2) this.list = [...this.list, this.context.random()];
      if (choice === 3) this.onStep().notify(step);
      if (choice === 4) steps.note(this.cancel((FIRST_TIMER - 1 + steps.below(6)) as TimerId));
      if (choice === 5) this.record = { ...this.record, a: this.trySchedule(steps) };
      if (choice === 6) steps.note(++this.count);
    }
    return steps.trace.join();
  }

  override sessionEnded(session: number): void {
    this.run(session + this.map.size, session % 2 === 0 ? STEPS : NEVER);
  }

  private trySchedule(steps: RandomSteps): number {
    try {
      return this.schedule(steps.below(30), 'run', steps.below(1e6), steps.pick([NEVER, STEPS]));
    } catch {
      return 0;
    }
  }
}
