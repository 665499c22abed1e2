/**
 * Better Auth checks a cookie with several queries in turn. Each linearizable one needs a round of messages in the root
 * group, whose cost all nodes share.
 *
 * One round suffices. The client remembers the log index of its reply, and a `session` query is never older than that
 * index. So the later queries also see every change that was finished before the check began.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Query } from '../store/records.js';

/** Hooks of the application may read other models during a check, and such a read stays linearizable. */
const LOGIN_MODELS: ReadonlySet<string> = new Set(['session', 'user']);

interface Check {
  readonly needsRound: boolean;
  /** The stores for which a linearizable query of this check has returned. */
  readonly confirmed: Set<object>;
  /** Work that a hook has left running keeps the async context, but must not rely on the old round. */
  hasEnded: boolean;
}

const checks = new AsyncLocalStorage<Check>();

/** Runs `work`, whose reads of sessions and users share one round. They see all changes from before this call. */
export function withOneRound<Result>(work: () => Promise<Result>): Promise<Result> {
  return runCheck(true, work);
}

/** Runs `work`, whose reads of sessions and users go to any node. They may be outdated. */
export function withoutRound<Result>(work: () => Promise<Result>): Promise<Result> {
  return runCheck(false, work);
}

/** Calls `read` with the weakest consistency that the current check allows for a query. */
export async function readInCheck<Result>(
  store: object,
  { model }: Query,
  read: (consistency: 'linearizable' | 'session') => Promise<Result>,
): Promise<Result> {
  const check = checks.getStore();
  if (!check || check.hasEnded || !LOGIN_MODELS.has(model)) return read('linearizable');
  if (!check.needsRound || check.confirmed.has(store)) return read('session');
  const result = await read('linearizable');
  check.confirmed.add(store);
  return result;
}

function runCheck<Result>(needsRound: boolean, work: () => Promise<Result>): Promise<Result> {
  const check: Check = { needsRound, confirmed: new Set(), hasEnded: false };
  return checks.run(check, work).finally(() => (check.hasEnded = true));
}
