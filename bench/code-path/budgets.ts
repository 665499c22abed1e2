/**
 * The work that one call may cause in the client and all three nodes together. Lower a budget after a gain, and never
 * raise one. `npm run bench -- code-path --budgets` prints these rows with the current counts.
 */
export const BUDGETS = {
  'lone command': { calls: 5_009, bytes: 152_635, turns: 16 },
  'command in a batch': { calls: 1_917, bytes: 44_090, turns: 0.25 },
  query: { calls: 2_183, bytes: 73_926, turns: 11 },
  transfer: { calls: 5_641, bytes: 174_728, turns: 16 },
  service: { calls: 407, bytes: 13_460, turns: 4 },
} as const;

export type PathName = keyof typeof BUDGETS;
