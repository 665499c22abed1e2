/** The machines and the page share this file. From the file of a machine, the page only imports types. */
export const FILTERS = ['all', 'open', 'done'] as const;

export type Filter = (typeof FILTERS)[number];

export function matches(task: { isDone: boolean }, filter: Filter): boolean {
  return filter === 'all' || filter === (task.isDone ? 'done' : 'open');
}
