import { entities } from 'decoraft/server';
import { TrackedIssue, Tracker } from './generated/operations.js';
import type { Facts } from './tracker.machine.js';

export const SOURCES = ['entities', 'joins', 'rows'] as const;

export const createMachines = () => ({ trackers: entities(Tracker), issues: entities(TrackedIssue) });

export function createFacts(number: number, others?: Partial<Facts>): Facts {
  return { number, due: null, priority: 0n, isOpen: true, assignee: '', labels: [], words: [], ...others };
}
