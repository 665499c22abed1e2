/** Data that the machines and the page share. */
export const SHOWS = new Map([
  ['quorum', { title: 'The Quorum Quartet', genre: 'Jazz', date: 'Friday, 20:00' }],
  ['split-brain', { title: 'Split Brain', genre: 'Electronic', date: 'Saturday, 22:00' }],
  ['heartbeats', { title: 'The Heartbeats', genre: 'Soul', date: 'Sunday, 19:30' }],
]);

const ROW_CENTS = { A: 6450, B: 6450, C: 4900, D: 4900, E: 4900, F: 2990, G: 2990 };

export const ROWS = Object.entries(ROW_CENTS).map(([name, cents]) => ({
  name,
  cents,
  seats: Array.from({ length: 10 }, (_, at) => `${name}${at + 1}`),
}));

export const HOLD_MS = 120_000;
export const MAX_HOLDS = 6;
export const MAX_MESSAGE_LENGTH = 280;
