/**
 * The work that one call may cause in the client and all three nodes together. Lower a budget after a gain, and never
 * raise one. `npm run bench -- code-path --budgets` prints these rows with the current counts.
 */
export const BUDGETS = {
  'lone command': { calls: 5_057, bytes: 160_519, turns: 16 },
  'command in a batch': { calls: 1_950, bytes: 48_538, turns: 0.25 },
  query: { calls: 2_225, bytes: 76_218, turns: 11 },
  transfer: { calls: 5_728, bytes: 181_752, turns: 16 },
  service: { calls: 411, bytes: 13_460, turns: 4 },
} as const;

export type PathName = keyof typeof BUDGETS;
