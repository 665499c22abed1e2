import {
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  type GroupLimits,
  machineId,
  type MessageSelection,
  type Outcome,
  type Proposal,
  type SessionId,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { type Applied, CacheBudget, type Replica } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { expect } from 'vitest';
import { createCall } from '../../../features/split/group-log.js';
import { listVersions } from '../../../support/releases.js';
import { FullReplica, toEntry } from '../../../support/replicas.js';
import { Box } from './generated/operations.js';
import { NewBox } from './new-box.js';

export function createReplica(cacheBytes: number): Replica {
  const replica = new FullReplica(
    { encode: encodeValue, decode: decodeValue },
    { cache: new CacheBudget(cacheBytes) },
  );
  replica.register('boxes', entities(NewBox));
  for (const name of ['desk', 'late']) replica.register(name, new Box());
  return replica;
}

const toCall = (box: string, method: string, args: readonly unknown[]) =>
  box === 'desk' || box === 'late'
    ? createCall(method, args, machineId(box))
    : createCall(method, [box, ...args], machineId('boxes'));

/** Returns the result, or the code of the error. */
const unwrap = (outcome: Outcome): unknown =>
  outcome.kind === 'value' ? decodeValue(outcome.value) : outcome.code;

/** The log of a group of boxes, in which the machine `late` is not active at first. */
export class Office {
  readonly replica = createReplica(2 ** 20);
  /** Has no cache, restarts from a snapshot before each entry, and must stay equal. Too slow for large states. */
  twin: Replica | undefined = createReplica(0);
  readonly #session: SessionId;
  #timeMs = 1_000_000;
  #sequence = 0;

  constructor(limits: Partial<GroupLimits> = {}) {
    this.activate((name, version) => name !== 'late' && (name !== 'boxes' || version === 1));
    this.#append({ kind: 'configure', onlyFirst: false, limits });
    this.#session = getOpenedSession(this.#append({ kind: 'open-session', timeoutMs: 5_000 }), decodeValue);
  }

  get status() {
    return this.replica.messages.status;
  }

  activate(isWanted: (name: string, version: number) => boolean): void {
    const machines = listVersions(this.replica).filter(({ name, version }) => isWanted(name, version));
    this.#append({ kind: 'agree-machines', onlyFirst: false, machines });
  }

  call(box: string, method: keyof Box, ...args: readonly unknown[]): unknown {
    const origin = { session: this.#session, acknowledged: this.#sequence, sequence: ++this.#sequence };
    return unwrap(this.#append({ kind: 'command', origin, calls: [toCall(box, method, args)] }).outcome);
  }

  read(box: string, query: keyof Box = 'read'): unknown {
    return unwrap(this.replica.query(toCall(box, query, [])));
  }

  resolve(action: 'retry' | 'discard', selection: MessageSelection): unknown {
    return unwrap(this.#append({ kind: 'resolve-messages', action, selection }).outcome);
  }

  setPaused(isPaused: boolean, machine?: string): unknown {
    return unwrap(this.#append(toEntry({ kind: 'pauses.set', isPaused, machine })).outcome);
  }

  /** Appends the entries that a leader would, and returns their number. */
  pass(durationMs: number): number {
    const { appliedIndex } = this.replica;
    for (const endMs = this.#timeMs + durationMs; this.#timeMs < endMs;) {
      this.#timeMs += this.replica.nextDueMs < this.#timeMs ? 1 : 50;
      if (this.replica.nextDueMs <= this.#timeMs) this.#append({ kind: 'advance-time' });
    }
    return this.replica.appliedIndex - appliedIndex;
  }

  #append(proposal: Proposal): Applied {
    const { replica, twin } = this;
    const data = encodeTimestampedProposal(this.#timeMs, encodeProposal(proposal), { id: 'ada', roles: [] });
    const entry = { index: replica.appliedIndex + 1, term: 1, data };
    const applied = replica.apply(entry);
    if (!twin) return applied;
    twin.restore(twin.snapshot());
    expect(twin.apply(entry).effects).toEqual(applied.effects);
    expect(twin.stateHash()).toBe(replica.stateHash());
    return applied;
  }
}
