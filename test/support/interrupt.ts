import { callGuard, detectFault, NEVER_INTERRUPTS, type RunResult } from 'decoraft/internal/base';

/**
 * Runs a call as a sandbox does, and stops it like a time limit. The call finishes if it does not reach that point.
 *
 * @param point Counts the borders of the user's code: 1 is before its first run, 2 after it, 3 before the second.
 */
export function interruptAt<Value>(point: number, body: () => Value): RunResult<Value> {
  let passed = 0;
  function pass(): void {
    passed += 1;
    if (passed >= point) callGuard.stop();
  }
  return detectFault(body, {
    signal: NEVER_INTERRUPTS.signal,
    enter(code) {
      pass();
      try {
        return code();
      } finally {
        pass();
      }
    },
  });
}
