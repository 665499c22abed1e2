import { NO_BYTES } from '../../base/index.js';
import {
  type CommandProposal,
  isBriefSession,
  type OpenSessionProposal,
  type Outcome,
  type Proposal,
  type Reply,
  type SessionId,
  type SubscribeProposal,
  type SubscriptionId,
  type UpgradeMachinesProposal,
} from '../../protocol/index.js';
import { EMPTY_OUTCOME, type LogEntry, toErrorOutcome, WITHDRAWN_OUTCOME } from '../entry/entry-result.js';
import type { PausableWork } from '../entry/pausable.js';
import { resolveLetters } from '../messages/interventions.js';
import type { ReplicaState } from './replica-state.js';
import { releaseSessions } from './due-work.js';

/** Applies any proposal other than a batch of commands. */
export function* executeProposal(
  state: ReplicaState,
  proposal: Exclude<Proposal, CommandProposal>,
  entry: LogEntry,
): PausableWork<Reply> {
  const { index, term } = entry;
  const reply = (outcome: Outcome): Reply => ({ index, term, outcome });
  switch (proposal.kind) {
    case 'open-session':
      return reply(openSession(state, index, proposal));
    case 'close-session':
      return reply(yield* endSessions(state, [proposal.session]));
    case 'expire-sessions':
      return reply(yield* endSessions(state, proposal.sessions));
    case 'seal-session':
      state.sessions.seal(proposal.session);
      return reply(EMPTY_OUTCOME);
    case 'subscribe':
      return yield* state.calls.step(() =>
        state.sessions.once(proposal.origin, () =>
          reply(subscribe(state, proposal, index as SubscriptionId)),
        ),
      );
    case 'unsubscribe':
      return state.sessions.once(proposal.origin, () => {
        const notices = state.subscriptions.remove(proposal.subscription, proposal.origin.session);
        state.effects.addNotices(notices);
        return reply(notices.length === 0 ? state.unknownSubscriptionOutcome : EMPTY_OUTCOME);
      });
    case 'withdraw':
      return state.sessions.once(proposal.origin, () => reply(WITHDRAWN_OUTCOME));
    case 'events-seen':
      for (const { position, subscriptions } of proposal.places) {
        for (const id of subscriptions) state.subscriptions.acknowledge(id, position);
      }
      return reply(EMPTY_OUTCOME);
    case 'configure':
      state.limits.configure(proposal);
      state.features.settingsChanged();
      return reply(EMPTY_OUTCOME);
    case 'advance-time':
    case 'verdict':
      return reply(EMPTY_OUTCOME);
    case 'resolve-messages':
      return reply({ kind: 'value', value: state.codec.encode(resolveLetters(state, proposal)) });
    case 'user-turns':
      for (const user of proposal.users) state.quotas.beginTurn(user);
      return reply(EMPTY_OUTCOME);
    case 'hold-upgrades':
      state.machines.activations.isHeld = proposal.isHeld;
      state.machines.staged.requestReview();
      state.features.settingsChanged();
      return reply(EMPTY_OUTCOME);
    case 'agree-machines':
      yield* activate(state, proposal, index);
      return reply(EMPTY_OUTCOME);
    default: {
      const apply = state.features.entries.get(proposal.kind)!;
      const result = (yield* state.calls.step(() => apply(proposal))) ?? NO_BYTES;
      return reply({ kind: 'value', value: 'next' in result ? yield* result : result });
    }
  }
}

function openSession(state: ReplicaState, index: number, proposal: OpenSessionProposal): Outcome {
  const earlier = state.tickets.findSession(proposal);
  if (earlier !== undefined) return { kind: 'value', value: state.codec.encode(earlier) };
  const { semantics } = state;
  const id = state.indexOffset.getSessionId(
    index,
    proposal.isBrief && semantics.sessions.mayBeBrief,
    semantics,
  );
  const session = state.sessions.open(id, proposal, state.principal);
  state.tickets.record(id, proposal);
  if (!isBriefSession(id)) for (const feature of state.features.all) feature.sessionOpened?.(session);
  // Without a value, the client takes the index of the reply.
  return id === index ? EMPTY_OUTCOME : { kind: 'value', value: state.codec.encode(id) };
}

function* activate(state: ReplicaState, proposal: UpgradeMachinesProposal, index: number): PausableWork {
  const semanticsBefore = state.semantics;
  const isFirst = state.machines.activations.semanticsVersion === undefined;
  yield* state.upgrades.activate(proposal, index, state.time);
  if (isFirst && state.semantics.founding.offsetsIndexes) state.indexOffset.found(index, state.time);
  if (state.semantics !== semanticsBefore) {
    state.indexOffset.switchTo(state.semantics, index);
    // The old length of a turn has decided which work waits. A restored replica would decide that with the new length.
    state.quotas.beginAllTurns();
  }
  state.messages.wakeAll();
}

function subscribe(state: ReplicaState, proposal: SubscribeProposal, id: SubscriptionId): Outcome {
  try {
    const event = state.dispatcher.resolve('sub', proposal);
    const parameters = event.read(proposal.args);
    if (event.instances.keys) {
      const key = parameters[0] as string;
      state.features.ownership.assertHolds(event.machine.id, key);
      if (state.principal) state.features.guard?.checkSubscriber(proposal, key, state.principal);
    }
    state.effects.addNotices(state.subscriptions.subscribe(id, proposal, parameters));
    return EMPTY_OUTCOME;
  } catch (thrown) {
    return toErrorOutcome(state.codec, thrown);
  }
}

function* endSessions(state: ReplicaState, sessions: readonly SessionId[]): PausableWork<Outcome> {
  for (const session of sessions) state.sessions.end(session);
  if (!state.defersWork) yield* releaseSessions(state, state.semantics.dueWork.perEntry);
  return EMPTY_OUTCOME;
}
