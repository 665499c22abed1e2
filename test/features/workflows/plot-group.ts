import type { LoggedPrincipal } from 'decoraft/internal/base';
import { type StepReply, Workflows } from 'decoraft/internal/features/workflows';
import {
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  machineId,
  type Outcome,
  type Proposal,
  RESUME,
  type SessionId,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import type { Replica } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { FullReplica, toEntry } from '../../support/replicas.js';
import { createCall } from '../split/group-log.js';
import { Notebook, Plot } from './generated/operations.js';

export const PLOTS = machineId('plots');

function createReplica(): Replica {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('plots', entities(Plot));
  replica.register('notebook', new Notebook());
  return replica;
}

/**
 * Two replicas of one log. The first keeps its suspended workflows. The second is restored from a snapshot before
 * each entry, and so replays them from their first lines. Each method throws if their states then differ.
 */
export class PlotGroup {
  readonly replica = createReplica();
  readonly #forgetful = createReplica();
  readonly #user: LoggedPrincipal | undefined;
  readonly #session: SessionId;
  #timeMs = 1_000_000;
  #sequence = 0;

  constructor(user?: LoggedPrincipal) {
    this.#user = user;
    this.#append(this.replica.upgrades.createFirstProposal());
    const outcome = this.#append({ kind: 'open-session', timeoutMs: 5_000 }, user);
    this.#session = getOpenedSession({ index: this.replica.appliedIndex, outcome }, decodeValue);
  }

  get lines(): readonly string[] {
    const outcome = this.replica.query(createCall('read', [], machineId('notebook')));
    if (outcome.kind === 'error') throw new Error(outcome.message);
    return decodeValue(outcome.value) as string[];
  }

  get ids(): readonly string[] {
    return this.replica
      .get(Workflows)
      .readPage(PLOTS, 'byState', { limit: 1_000 })
      .items.map(({ entity }) => entity);
  }

  getJournal(id = 'root') {
    return this.replica.get(Workflows).findJournal(PLOTS, id)!;
  }

  call(id: string, method: string, ...args: readonly unknown[]): Outcome {
    const origin = { session: this.#session, sequence: this.#sequence + 1, acknowledged: this.#sequence };
    this.#sequence += 1;
    return this.#append(
      { kind: 'command', origin, calls: [createCall(method, [id, ...args], PLOTS)] },
      this.#user,
    );
  }

  /** Logs the outcome of a service call, as the leader would. */
  reply(id: string, step: number, kind: StepReply['kind']): void {
    const data = encodeValue({ code: 'CommandRejected', message: kind });
    const args = [id, { uuid: this.getJournal(id).uuid, step }, kind, data];
    this.#append(toEntry({ kind: 'workflows.reply', call: createCall(RESUME, args, PLOTS) }), this.#user);
  }

  pass(durationMs: number): void {
    const untilMs = this.#timeMs + durationMs;
    this.#grantTurns();
    while (this.replica.nextDueMs <= untilMs) {
      this.#timeMs = Math.max(this.#timeMs, this.replica.nextDueMs);
      this.#append({ kind: 'advance-time' });
      this.#grantTurns();
    }
    this.#timeMs = untilMs;
  }

  /** Lets the user's deferred work continue, as the leader would. */
  #grantTurns(): void {
    const { active } = this.replica.quotas;
    while (active.size > 0) this.#append({ kind: 'user-turns', users: [...active.keys()] }, this.#user);
  }

  #append(proposal: Proposal, principal?: LoggedPrincipal): Outcome {
    const data = encodeTimestampedProposal(this.#timeMs, encodeProposal(proposal), principal);
    const entry = { index: this.replica.appliedIndex + 1, term: 1, data };
    this.#forgetful.restore(this.#forgetful.snapshot());
    this.#forgetful.apply(entry);
    const { outcome } = this.replica.apply(entry);
    if (this.replica.stateHash() !== this.#forgetful.stateHash())
      throw new Error(`the replicas differ after entry ${entry.index}, ${proposal.kind}`);
    return outcome;
  }
}
