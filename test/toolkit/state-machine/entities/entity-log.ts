import type { StateMachine } from 'decoraft';
import {
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  machineId,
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
import { FullReplica } from '../../../support/replicas.js';

const ID = machineId('things');
const CODEC = { encode: encodeValue, decode: decodeValue };

/** Returns the result, or the message of the error. */
const unwrap = (outcome: Outcome): unknown =>
  outcome.kind === 'value' ? decodeValue(outcome.value) : outcome.message;

/** The log of one class of entities, which starts at version 1. */
export class EntityLog {
  readonly replica: Replica;
  /** Restarts from a snapshot before each entry, and must stay equal. */
  twin: Replica | undefined;
  readonly session: SessionId;
  timeMs = 1_000;
  #sequence = 0;

  constructor(type: new () => StateMachine, cache = new CacheBudget(500_000)) {
    [this.replica, this.twin] = [new FullReplica(CODEC, { cache }), new FullReplica(CODEC)];
    for (const replica of [this.replica, this.twin]) replica.register('things', entities(type));
    this.activate(1);
    this.session = getOpenedSession(this.append({ kind: 'open-session', timeoutMs: 5_000 }), decodeValue);
  }

  get status() {
    return this.replica.entities.stores.get(ID)!.status;
  }

  activate(version: number): void {
    const machines = listVersions(this.replica).filter(
      (own) => own.machine !== ID || own.version === version,
    );
    this.append({ kind: 'agree-machines', onlyFirst: false, machines });
  }

  /** Activates one of the releases of the class. */
  deploy(type: new () => StateMachine): Applied {
    const leader = new FullReplica(CODEC);
    leader.register('things', entities(type));
    return this.append({ ...leader.upgrades.createFirstProposal(), onlyFirst: false });
  }

  call(method: string, ...args: readonly unknown[]): unknown {
    const origin = { session: this.session, acknowledged: this.#sequence, sequence: ++this.#sequence };
    return unwrap(this.append({ kind: 'command', origin, calls: [createCall(method, args, ID)] }).outcome);
  }

  query(method: string, key: unknown): unknown {
    return unwrap(this.replica.query(createCall(method, [key], ID)));
  }

  append(proposal: Proposal): Applied {
    const { replica, twin } = this;
    const data = encodeTimestampedProposal(this.timeMs, encodeProposal(proposal), { id: 'ada', roles: [] });
    const entry = { index: replica.appliedIndex + 1, term: 1, data };
    const applied = replica.apply(entry);
    twin?.restore(twin.snapshot());
    twin?.apply(entry);
    if (twin) expect(twin.stateHash()).toBe(replica.stateHash());
    return applied;
  }
}
