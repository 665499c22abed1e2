import { type Principal, stableHash } from 'decoraft/internal/base';
import { createChildSnapshot, Split } from 'decoraft/internal/features/split';
import {
  type Call,
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  type Lane,
  machineId,
  type OperationId,
  type Proposal,
  type Receipt,
  type SessionId,
  SLOT_COUNT,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { type Applied, CacheBudget, type Replica } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { Room } from '../../toolkit/state-machine/entities/generated/operations.js';
import { defineMigration, listVersions } from '../../support/releases.js';
import { FullReplica, toEntry } from '../../support/replicas.js';

class NewRoom extends Room {
  static override readonly commandsThatAddData = ['post'];

  override migrate(state: object): object {
    return state;
  }
}

defineMigration(NewRoom, Room);

/** Returns a replica that can run both versions of the rooms. */
export function createReplica(cacheBytes?: number): Replica {
  const replica = new FullReplica(
    { encode: encodeValue, decode: decodeValue },
    { cache: new CacheBudget(cacheBytes) },
  );
  replica.register('rooms', entities(NewRoom));
  return replica;
}

export const createCall = (name: string, args: readonly unknown[], machine = machineId('rooms')): Call => ({
  machine,
  operation: stableHash(name) as OperationId,
  args: encodeValue(args),
});

/** One replica of a group without a cluster, so that a test chooses each entry and each delivery. */
export class GroupLog {
  readonly name: string;
  readonly replica: Replica;
  /** The leader's clock, which stamps the next entries. */
  clockMs = 1_000_000;

  constructor(name = 'chat', parent?: GroupLog, replica = createReplica()) {
    this.replica = replica;
    this.name = name;
    if (parent) this.replica.restore(createChildSnapshot(parent.name, parent.replica.appliedIndex + 2 ** 40));
    this.activate(1);
  }

  /** Also activates the system machines. */
  activate(version: number): void {
    const machines = listVersions(this.replica).filter(
      (own) => own.name !== 'rooms' || own.version === version,
    );
    this.append({ kind: 'agree-machines', onlyFirst: false, machines });
  }

  /** @throws Error If the outcome is one. */
  append(proposal: Proposal, principal?: Principal): Applied & { readonly value: Uint8Array } {
    const data = encodeTimestampedProposal(this.clockMs, encodeProposal(proposal), principal);
    const applied = this.replica.apply({ index: this.replica.appliedIndex + 1, term: 1, data });
    if (applied.outcome.kind === 'error') throw new Error(applied.outcome.message);
    return { ...applied, value: applied.outcome.value };
  }

  open(principal?: Principal): SessionId {
    return getOpenedSession(this.append({ kind: 'open-session', timeoutMs: 5_000 }, principal), decodeValue);
  }

  command(session: SessionId, ...calls: readonly Call[]): void {
    this.append({ kind: 'command', origin: this.getOrigin(session), calls });
  }

  subscribe(session: SessionId, key: string): void {
    this.append({ kind: 'subscribe', origin: this.getOrigin(session), ...createCall('onPosted', [key]) });
  }

  /** Begins to copy the upper half of the slots. */
  startSplit(child = new GroupLog('chat--2', this)): GroupLog {
    this.append(toEntry({ kind: 'split.start', group: child.name, from: SLOT_COUNT / 2 }));
    return child;
  }

  /** Does the work of the `Courier` once, for at most `limit` parts. */
  deliver(to: GroupLog, lane: Lane = 'state', limit = Infinity): Receipt {
    const parts = this.replica.get(Split).findLink(to.name, lane)!.outgoing.slice(0, limit);
    const receipt = decodeValue(
      to.append(toEntry({ kind: 'split.deliver', group: this.name, lane, parts })).value,
    ) as Receipt;
    this.append(toEntry({ kind: 'split.confirm', group: to.name, lane, ...receipt }));
    return receipt;
  }

  finishSplit(child: GroupLog): void {
    for (let left = 100; !child.replica.get(Split).isReady; left--) {
      if (left === 0) throw new Error('the split does not finish');
      this.deliver(child);
    }
  }

  getOrigin(session: SessionId) {
    const { lastApplied } = this.replica.sessions.get(session)!;
    return { session, sequence: lastApplied + 1, acknowledged: lastApplied };
  }
}
