export const WORKERS = ['w1', 'w2', 'w3', 'w4'] as const;
export const SESSION_TIMEOUT_MS = 5_000;

/** Workers enqueue in the first queue, and its handler forwards to the second. */
export const QUEUES = ['work', 'done'] as const;

export interface Job {
  readonly name: string;
  /** A divisor of 60. */
  readonly everySeconds: number;
  readonly durationMs: number;
  /** The only worker that schedules the job; by default, all do. */
  readonly worker?: string;
}

export const JOBS: readonly Job[] = [
  { name: 'quick', everySeconds: 1, durationMs: 50 },
  { name: 'slow', everySeconds: 10, durationMs: 4_000 },
  ...WORKERS.map((worker) => ({ name: `only-${worker}`, everySeconds: 5, durationMs: 500, worker })),
];

/** Long holds outlast a session timeout, so that a holder that is cut off must learn of its loss. */
export const LOCKS = [
  { names: ['short'], maxHoldMs: 400 },
  { names: ['short', 'pair'], maxHoldMs: 400 },
  { names: ['long-1'], maxHoldMs: 40_000 },
  { names: ['long-2'], maxHoldMs: 40_000 },
  { names: ['long-3'], maxHoldMs: 40_000 },
  { names: ['long-4'], maxHoldMs: 40_000 },
] as const;
