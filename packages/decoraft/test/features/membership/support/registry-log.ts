import { expect } from 'vitest';
import { ActiveReplica } from '../../../../../../test/support/active-replica.js';
import { DecoraftError, stableHash } from '../../../../src/toolkit/base/index.js';
import {
  encodeProposal,
  encodeTimestampedProposal,
  machineId,
  type OperationId,
  type Outcome,
  type Proposal,
  type SessionId,
  type SubscriptionId,
} from '../../../../src/toolkit/protocol/index.js';
import { decodeValue, encodeValue } from '../../../../src/toolkit/rpc/index.js';
import type { Applied, Replica } from '../../../../src/toolkit/state-machine/index.js';
import '../../../../src/features/membership/registry/generated/operations.js';
import { MemberRegistry } from '../../../../src/features/membership/registry/member-registry.machine.js';

const NAME = 'membership';
const SESSION = 1 as SessionId;

/** Applies one log to two replicas of a registry, without a cluster. */
export class RegistryLog {
  term = 1;
  timeMs = 1_000_000;
  #replicas = [this.#replica(), this.#replica()];
  #index = 0;
  #sequence = 0;

  constructor() {
    this.#append({ kind: 'open-session', timeoutMs: 5_000 });
  }

  /** The index of the last entry. */
  get index(): number {
    return this.#index;
  }

  /** Replaces one replica with a new one, restored from a snapshot of the other. */
  restart(): void {
    const [first] = this.#replicas;
    if (!first) return;
    const replica = this.#replica();
    replica.restore(first.snapshot());
    this.#replicas = [replica, first];
  }

  /** @throws DecoraftError The error of the command. */
  command(name: string, ...args: readonly unknown[]): unknown {
    const origin = { session: SESSION, sequence: ++this.#sequence, acknowledged: this.#sequence - 1 };
    return getValue(this.#append({ kind: 'command', origin, calls: [encodeCall(name, args)] }).outcome);
  }

  query(name: string, ...args: readonly unknown[]): unknown {
    const request = encodeCall(name, args);
    const [first, second] = this.#replicas.map((replica) => getValue(replica.query(request)));
    expect(second).toEqual(first);
    return first;
  }

  subscribe(name: string, ...parameters: readonly unknown[]): SubscriptionId {
    const origin = { session: SESSION, sequence: ++this.#sequence, acknowledged: this.#sequence - 1 };
    const { index, outcome } = this.#append({ kind: 'subscribe', origin, ...encodeCall(name, parameters) });
    getValue(outcome);
    return index as SubscriptionId;
  }

  /** Returns all events of a subscription. */
  getEvents(subscription: SubscriptionId): readonly unknown[] {
    const [first, second] = this.#replicas.map((replica) =>
      replica.subscriptions.get(subscription)?.pending.map(({ value }) => decodeValue(value)),
    );
    expect(second).toEqual(first);
    return first ?? [];
  }

  assertReplicasAgree(): void {
    expect(new Set(this.#replicas.map((replica) => replica.stateHash())).size).toBe(1);
  }

  #replica(): Replica {
    const replica = new ActiveReplica({ encode: encodeValue, decode: decodeValue });
    replica.register(NAME, new MemberRegistry());
    return replica;
  }

  #append(proposal: Proposal): Applied {
    this.#index += 1;
    const data = encodeTimestampedProposal(this.timeMs, encodeProposal(proposal));
    const entry = { index: this.#index, term: this.term, data };
    const [first, second] = this.#replicas.map((replica): Applied => replica.apply(entry));
    expect(second).toEqual(first);
    if (!first) throw new Error('there are two replicas');
    return first;
  }
}

function encodeCall(name: string, args: readonly unknown[]) {
  const operation = stableHash(name) as OperationId;
  return { machine: machineId(NAME), operation, args: encodeValue(args) };
}

function getValue(outcome: Outcome): unknown {
  if (outcome.kind === 'value') return outcome.value.length === 0 ? undefined : decodeValue(outcome.value);
  throw new DecoraftError(outcome.code, outcome.message);
}
