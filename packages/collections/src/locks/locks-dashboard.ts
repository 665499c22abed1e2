import {
  createDashboard,
  type Dashboard,
  type DashboardPage,
  type DashboardQueries,
  type DashboardRequest,
  type DashboardRow,
} from 'decoraft';
import type { Locks, LockSummary } from './locks.machine.js';

// The keys of rows start with one of these two letters, because locks with waiters are listed first.
const AWAITED = 'w';
const OTHER = 'x';

/** Reports no problems: a lock that is held and awaited for days is how standby processes work. */
export const locksDashboard: Dashboard<Locks> = createDashboard<Locks>({
  title: 'Locks',
  description: 'Locks that are held or awaited, those with waiters first.',
  metrics: {
    granted: { name: 'decoraft_lock_holders', help: 'Requests that hold their locks.', title: 'Held' },
    waiting: { name: 'decoraft_lock_waiters', help: 'Requests that wait for a lock.', title: 'Waiting' },
  },
  housekeeping: { register: true, unregister: true },
  async *survey(locks) {
    yield { name: '', values: await locks.countRequests() };
  },
  async page(locks, request) {
    const [name, rest] = request.path;
    if (name === undefined) return listLocks(locks, request);
    return rest === undefined ? showLock(locks, name, request) : undefined;
  },
});

async function listLocks(
  locks: DashboardQueries<Locks>,
  { after, limit, search }: DashboardRequest,
): Promise<DashboardPage<Locks>> {
  const rows: DashboardRow<Locks>[] = [];
  let hasMore = false;
  for (const part of after?.startsWith(OTHER) ? [OTHER] : [AWAITED, OTHER]) {
    if (hasMore) break;
    const start = after?.startsWith(part) ? after.slice(1) : undefined;
    const page = await locks.listLocks(part === AWAITED, { after: start, limit, search });
    rows.push(...page.summaries.map((lock) => toRow(lock, part)));
    ({ hasMore } = page);
  }
  return {
    table: {
      columns: {
        name: { title: 'Lock' },
        holder: { title: 'Holder', type: 'session' },
        sinceMs: { title: 'Acquired', type: 'time' },
        token: { title: 'Token', type: 'count' },
        waiting: { title: 'Waiting', type: 'count', tone: 'warn' },
      },
      rows,
      hasMore,
      isSearchable: true,
      empty: 'No lock is held.',
    },
  };
}

function toRow({ holder, name, waiting }: LockSummary, part: string): DashboardRow<Locks> {
  const values = { name, holder: holder?.session, sinceMs: holder?.sinceMs, token: holder?.token, waiting };
  return { key: `${part}${name}`, path: [name], values };
}

async function showLock(
  locks: DashboardQueries<Locks>,
  name: string,
  { after, limit }: DashboardRequest,
): Promise<DashboardPage<Locks>> {
  const skip = Number(after) || 0;
  const { holder, waiting } = await locks.getLock(name);
  const rows = (await locks.listWaiting(name, skip, limit)).map(({ names, session }, at) => {
    const place = skip + at + 1;
    const others = names.filter((other) => other !== name);
    return { key: String(place), values: { session, place, others: others.join(', ') || undefined } };
  });
  return {
    facts: [
      {
        title: 'State',
        type: 'state',
        tones: { held: 'good' },
        value: holder ? 'held' : waiting > 0 ? 'reserved' : 'free',
      },
      { title: 'Holder', type: 'session', value: holder?.session },
      { title: 'Acquired', type: 'time', value: holder?.sinceMs },
      { title: 'Fencing token', type: 'count', value: holder?.token },
      { title: 'Waiting', type: 'count', value: waiting },
    ],
    table: {
      columns: {
        session: { title: 'Waiter', type: 'session' },
        others: { title: 'Also waits for' },
        place: { title: 'Place', type: 'count' },
      },
      rows,
      hasMore: skip + rows.length < waiting,
      empty: 'No client waits for this lock.',
    },
  };
}
