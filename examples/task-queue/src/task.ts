/** An item of the queue. */
export interface Task {
  readonly number: number;
  /** How long the task takes, in milliseconds. */
  readonly workMs: number;
}

/** Name of the queue. */
export const TASKS = 'tasks';
