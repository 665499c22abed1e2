/** The work that an entry does before its proposal: timers, background work, and the end of sessions. */
import { leaveRealm } from '../../base/index.js';
import { isBriefSession, type SessionId } from '../../protocol/index.js';
import type { PausableWork } from '../entry/pausable.js';
import type { ReplicaState } from './replica-state.js';

/** Returns the log time at which {@link runDue} has work; Infinity if there is none. */
export function getNextWorkMs(state: ReplicaState): number {
  if (state.sessions.firstEnded) return 0;
  const { entities, sweeps, tables, timers, upgrades } = state;
  let dueMs = Math.min(
    timers.nextDueMs,
    entities.nextDueMs,
    tables.nextDueMs,
    sweeps.nextDueMs,
    upgrades.nextDueMs,
  );
  for (const { nextDueMs = Infinity } of state.features.timed) dueMs = Math.min(dueMs, nextDueMs);
  return dueMs;
}

export function* runDue(state: ReplicaState, limit: number, isIdle: boolean): PausableWork {
  if (state.features.ownership.isFrozen) {
    if (isIdle) yield* continueUpgrades(state);
    return;
  }
  yield* fireTimers(state, limit);
  if (state.entities.nextDueMs <= state.time) yield* state.entities.fireTimers(limit);
  // Background work only runs in entries that just advance the time, so that it delays no command.
  if (isIdle && state.tables.nextDueMs <= state.time) state.tables.collectGarbage();
  if (isIdle) yield* state.sweeps.runDue();
  if (isIdle && state.upgrades.nextDueMs <= state.time) yield* continueUpgrades(state);
  for (const feature of state.features.timed) {
    if ((feature.nextDueMs ?? Infinity) > state.time) continue;
    leaveRealm();
    yield* feature.runDue?.(limit, isIdle) ?? [];
  }
  yield* releaseSessions(state, limit);
}

function* continueUpgrades(state: ReplicaState): PausableWork {
  const mayHaveSwitched = yield* state.upgrades.runDue(state.visibleIndex, state.time);
  if (mayHaveSwitched) state.messages.wakeAll();
}

/** Fires the due timers of single machines, at most `limit` for each. */
function* fireTimers(state: ReplicaState, limit: number): PausableWork {
  if (state.timers.nextDueMs > state.time) return;
  for (const timer of state.timers.takeDue(state.time, limit)) {
    yield* state.calls.step(() => state.messageRunner.fire(timer));
    yield;
  }
}

/** Releases what ended sessions hold: first their subscriptions, then whatever machines hold for them. */
export function* releaseSessions(state: ReplicaState, limit: number): PausableWork {
  // Wait until the group has all its state: after a restore, entities may still arrive that hold items of an
  // ended session.
  if (!state.features.ownership.isReady) return;
  let left = limit;
  for (let session = state.sessions.firstEnded; session && left > 0; session = state.sessions.firstEnded) {
    if (isBriefSession(session.id)) {
      removeSession(state, session.id);
      continue;
    }
    left -= state.subscriptions.removeSession(session.id, left);
    if (left === 0) return;
    state.effects.addNotices([{ kind: 'session-over', session: session.id }]);
    if (!(yield* state.commands.endSession(session, left))) return;
    removeSession(state, session.id);
    leaveRealm();
    for (const feature of state.features.all) feature.sessionRemoved?.(session.id);
    left -= state.semantics.dueWork.perSession;
  }
}

function removeSession(state: ReplicaState, id: SessionId): void {
  state.sessions.removeEnded(id);
  state.tickets.sessionRemoved(id);
}
