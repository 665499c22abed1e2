import { getErrorMessage } from 'decoraft/internal/base';
import type { Witness } from '../processes/journal.machine.js';
import type { Recorded } from '../processes/calls.js';
import {
  lessThanTokens,
  assertAppliedOnce,
  assertLinearizableCalls,
  assertMonotonic,
  outOfOrder,
  unexpectedErrors,
  findWrongResults,
} from './calls-check.js';
import { eventFaults } from './events-check.js';
import type { ChangeLog } from './change-log.js';

/** Violations reported of each kind. One is enough to investigate. */
const SHOWN = 5;

export interface Evidence {
  readonly history: readonly Recorded[];
  readonly changeLog: ChangeLog;
  readonly witnesses: readonly Witness[];
}

/** Collects descriptions of violated guarantees. */
export function violationsIn({ history, changeLog, witnesses }: Evidence): readonly string[] {
  const checks: readonly (() => readonly string[] | void)[] = [
    () => unexpectedErrors(history),
    () => assertAppliedOnce(history, witnesses),
    () => outOfOrder(witnesses),
    () => findWrongResults(history, changeLog),
    () => lessThanTokens(history),
    () => eventFaults(history, changeLog),
    () => assertMonotonic(history),
    () => assertLinearizableCalls(history, changeLog),
  ];
  return checks.flatMap((check) => {
    try {
      const found = check() ?? [];
      const more = found.length - SHOWN;
      return more > 0 ? [...found.slice(0, SHOWN), `(and ${more} more like these)`] : found;
    } catch (broken) {
      return [getErrorMessage(broken)];
    }
  });
}
