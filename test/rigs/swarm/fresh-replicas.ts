import type { StateMachine } from 'decoraft';
import { hasCode } from 'decoraft/internal/base';
import { beginRun } from 'decoraft/internal/base';
import { endDecided, Settlement } from 'decoraft/internal/host';
import { localProject } from 'decoraft/internal/project';
import { readVerdict, type VerdictProposal } from 'decoraft/internal/protocol';
import { type Entry, toIndex } from 'decoraft/internal/raft';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import {
  CacheBudget,
  type CallSupervisor,
  getOriginal,
  isEntities,
  type Replica,
  type Decision,
  LocalSupervisor,
} from 'decoraft/internal/state-machine';
import type { RaftService } from 'decoraft/parts';
import { entities } from 'decoraft/server';
import { FullReplica } from '../../support/replicas.js';
import type { Draws } from './draws.js';
import { check } from './feature.js';

interface Recording {
  /** The state with which a child of a split was founded. */
  readonly snapshot: Uint8Array | undefined;
  readonly entries: Entry[];
  lastIndex: number;
}

const hasProposal = ({ data, kind }: Entry): boolean => kind === 'normal' && data.length > 0;

/** Returns a supervisor that never starts the calls that the verdicts of a whole log fail. */
function followVerdicts(entries: readonly Entry[]): CallSupervisor {
  const settlement = new Settlement();
  for (const entry of entries) settlement.read(entry);
  const local = new LocalSupervisor();
  let end: () => Decision;
  return {
    begin(call, position) {
      end = () => (position ? endDecided(call, position) : local.end());
      if (!position) return local.begin(call);
      const verdict = settlement.findVerdict(position, call);
      return verdict ? { kind: 'verdict', verdict } : beginRun();
    },
    end: () => end(),
  };
}

/** Records the whole log of each group. A replica that applies it afterwards must reach the group's state. */
export class FreshReplicas {
  readonly #recordings = new Map<string, Recording>();
  readonly #cacheBytes: number;
  readonly #restartEntries: number;

  constructor(draws: Draws) {
    // The nodes keep either one entity awake, or all.
    this.#cacheBytes = draws.number('cacheBytes', [0, 3_000, 8_000, 2 ** 30]);
    this.#restartEntries = draws.number('restartEntries', [23, 101, Infinity]);
  }

  /** Must be called after each event of a replica, before it compacts its log. */
  record(raft: RaftService): void {
    const { appliedIndex, group, log } = raft;
    let recording = this.#recordings.get(group);
    if (!log || appliedIndex <= (recording?.lastIndex ?? 0)) return;
    if (!recording) {
      if (raft.replica.calls.isSuspended) return;
      const snapshot = log.firstIndex() > 1 ? raft.replica.snapshot() : undefined;
      recording = { snapshot, entries: [], lastIndex: snapshot ? appliedIndex : 0 };
      this.#recordings.set(group, recording);
    }
    try {
      for (; recording.lastIndex < appliedIndex; recording.lastIndex++) {
        const index = recording.lastIndex + 1;
        recording.entries.push(...log.entries(toIndex(index), toIndex(index + 1), Infinity));
      }
    } catch (thrown) {
      // After a flipped bit, another replica provides the entry.
      if (!hasCode(thrown, 'Corrupted')) throw thrown;
    }
  }

  readonly listVerdicts = (group: string): readonly VerdictProposal[] => {
    const { entries = [] } = this.#recordings.get(group) ?? {};
    return entries.filter(hasProposal).flatMap(({ data }) => readVerdict(data) ?? []);
  };

  /** @param replicas Replicas that have applied their whole logs. */
  replay(replicas: readonly RaftService[]): void {
    for (const [group, { entries, snapshot }] of this.#recordings) {
      const raft = replicas.find((one) => one.group === group && !one.isClosed)!;
      let fresh = this.#start(raft, snapshot);
      const supervisor = followVerdicts(entries);
      for (const entry of entries) {
        fresh.calls.supervisor = supervisor;
        if (hasProposal(entry)) fresh.apply(entry);
        else fresh.skip(entry.index);
        if (entry.index % this.#restartEntries === 0) fresh = this.#start(raft, fresh.snapshot());
      }
      check(
        fresh.stateHash() === raft.replica.stateHash(),
        'replays-agree',
        `a fresh replica of ${group} reaches another state`,
      );
    }
  }

  #start({ machines }: RaftService, snapshot: Uint8Array | undefined): Replica {
    const fresh = new FullReplica(
      { encode: encodeValue, decode: decodeValue },
      { cache: new CacheBudget(this.#cacheBytes), project: localProject },
    );
    for (const [name, machine] of machines) {
      const type = getOriginal(machine).constructor as new () => StateMachine;
      fresh.register(name, isEntities(machine) ? entities(type) : new type());
    }
    if (snapshot) fresh.restore(snapshot);
    return fresh;
  }
}
