import {
  beginRun,
  callGuard,
  endRun,
  type Interrupter,
  NEVER_INTERRUPTS,
  type RUN,
} from 'decoraft/internal/base';

/** The course of one call. It yields the limits of each run, and receives whether that run has had a fault. */
export type Course<Result> = Generator<Interrupter, Result, ReturnType<typeof endRun>>;

/** Returns the two methods of a sandbox or a supervisor whose calls follow a script. */
export function scriptCalls<Args extends unknown[], Result>(script: (...args: Args) => Course<Result>) {
  let course: Course<Result>;
  const advance = (step: IteratorResult<Interrupter, Result>): Result | typeof RUN =>
    step.done ? step.value : beginRun(step.value);
  return {
    begin(...args: Args) {
      course = script(...args);
      return advance(course.next());
    },
    end: () => advance(course.next(endRun())),
  };
}

/**
 * Stops a run like a time limit. The run finishes if it does not reach that point.
 *
 * @param point Counts the borders of the user's code: 1 is before its first run, 2 after it, 3 before the second.
 */
export function interruptAt(point: number): Interrupter {
  let passed = 0;
  function pass(): void {
    passed += 1;
    if (passed >= point) callGuard.stop();
  }
  return {
    signal: NEVER_INTERRUPTS.signal,
    enter(code) {
      pass();
      try {
        return code();
      } finally {
        pass();
      }
    },
  };
}
