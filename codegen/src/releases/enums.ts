/** Finds the numbers that older code may have left behind, and whose enum now gives them another meaning. */
import { carryFields, isWorkflow, type Migration } from 'decoraft/internal/protocol';
import { describeRenumbered, getOperationMembers } from '../lock/enums.js';
import type { EnumMembers, EnumPlace, LockedMachine, LockedOperation } from '../lock/lock.js';
import { findOperation, type IsCalled, type Loss } from './losses.js';

export function findRenumberedFields(
  older: LockedMachine,
  now: LockedMachine,
  steps: readonly Migration[],
): readonly Loss[] {
  const before = steps.reduce(carryFields<EnumMembers>, older.code.enums ?? {});
  return Object.entries(now.code.enums ?? {}).flatMap(([name, members]) =>
    describeRenumbered(before[name] ?? {}, members).map((change): Loss => {
      const detail = `${change}; keep its value, and add new members at the end`;
      return { code: 'field-changed', name, detail };
    }),
  );
}

/** Covers pending timers and messages, undelivered events, and the runs of workflows. */
export function findRenumberedOperations(
  older: LockedMachine,
  now: LockedMachine,
  isCalled: { readonly byAny: IsCalled; readonly byRuns: IsCalled },
): readonly Loss[] {
  const listLastingPlaces = (was: LockedOperation): readonly EnumPlace[] => {
    // Old runs keep their code, and exchange all arguments and results with new clients.
    if (isWorkflow(older) || (was.kind === 'sub' && !was.isInternal)) return ['arguments', 'result'];
    if (isCalled.byRuns(was, 'command', 'query')) return ['arguments', 'result'];
    return isCalled.byAny(was, 'command') ? ['arguments'] : [];
  };
  return older.operations.flatMap((was): readonly Loss[] => {
    const own = findOperation(was, now);
    if (!own) return [];
    const places = listLastingPlaces(was);
    const [detail] = describeRenumbered(
      getOperationMembers([was, older], places),
      getOperationMembers([own, now], places),
    );
    return detail === undefined ? [] : [{ code: 'enum-renumbered', name: own.name, detail }];
  });
}
