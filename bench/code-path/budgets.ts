/**
 * The work that one call may cause in the client and all three nodes together. Lower a budget after a gain, and never
 * raise one. `npm run bench -- code-path --budgets` prints these rows with the current counts.
 */
export const BUDGETS = {
  'lone command': { calls: 5_016, bytes: 152_678, turns: 16 },
  'command in a batch': { calls: 1_920, bytes: 44_799, turns: 0.25 },
  query: { calls: 2_225, bytes: 74_888, turns: 11 },
  transfer: { calls: 5_657, bytes: 176_245, turns: 16 },
  service: { calls: 408, bytes: 13_460, turns: 4 },
} as const;

export type PathName = keyof typeof BUDGETS;
