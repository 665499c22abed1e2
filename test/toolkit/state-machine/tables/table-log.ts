import { cmd, qry, ref, StateMachine, table } from 'decoraft';
import {
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  machineId,
  type Outcome,
  type Proposal,
  type Receipt,
  type SessionId,
} from 'decoraft/internal/protocol';
import type { LoggedPrincipal } from 'decoraft/internal/base';
import { createChildSnapshot, Split } from 'decoraft/internal/features/split';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import {
  type Applied,
  defineOperations,
  findGrowth,
  isEntities,
  type Replica,
  type ReplicaOptions,
} from 'decoraft/internal/state-machine';
import { expect } from 'vitest';
import { FullReplica, toEntry } from '../../../support/replicas.js';
import { createCall } from '../../../features/split/group-log.js';

const ID = machineId('things');
const scripts: ((self: never) => unknown)[] = [];

/** Runs the functions of a test as commands and queries. */
export class Scripted extends StateMachine {
  static override readonly access: typeof StateMachine.access = 'everybody';

  @cmd run(script: number): unknown {
    return scripts[script]!(this as never);
  }

  @qry read(script: number): unknown {
    return scripts[script]!(this as never);
  }

  runLater(script: number): void {
    this.schedule(0, 'run', script);
  }

  remove(): void {
    this.destroy();
  }
}

/** @param tables Migrations need to know these fields. */
export function define<Class extends new () => Scripted>(type: Class, ...tables: string[]): Class {
  return defineOperations(
    type,
    '\nmachine Scripted\ncmd run(script: number): unknown\nqry read(script: number): unknown\n',
    { state: { fields: Object.fromEntries(tables.map((name) => [name, 'unknown'])) } },
  );
}

export class Words extends Scripted {
  count = 0;
  kept: unknown = {};
  words = table<number, string, 'word'>({ indexes: { word: (word) => word.slice(0, 10) } });
  values = table<string, unknown>();

  add(count: number, word = 'word'): void {
    for (let left = count; left > 0; left--) this.words.set(this.count++, word);
  }
}

define(Words);

function unwrap(outcome: Outcome): unknown {
  if (outcome.kind === 'error') throw new Error(`${outcome.code}: ${outcome.message}`);
  return decodeValue(outcome.value);
}

/** The log of one machine, on a replica that a test can restart with any build. */
export class TableLog<Machine = Words> {
  replica: Replica;
  /** The entity that receives the calls. */
  key: string | undefined;
  principal: LoggedPrincipal | undefined;
  session: SessionId;
  readonly #options: ReplicaOptions;
  #create: () => StateMachine;

  constructor(create: () => StateMachine, options: ReplicaOptions = {}) {
    [this.#create, this.#options] = [create, options];
    this.replica = this.#createReplica();
    this.key = isEntities(create()) ? 'a' : undefined;
    this.activate();
    this.session = getOpenedSession(this.append({ kind: 'open-session', timeoutMs: 5_000 }), decodeValue);
  }

  /** Continues from a snapshot. */
  restart(create = this.#create): void {
    const [snapshot, hash] = [this.replica.snapshot(), this.replica.stateHash()];
    this.#create = create;
    const replica = this.#createReplica();
    replica.restore(snapshot);
    expect(replica.stateHash()).toBe(hash);
    this.replica = replica;
  }

  activate(): Applied {
    return this.append({ ...this.replica.upgrades.createFirstProposal(), onlyFirst: false });
  }

  run(script: (self: Machine) => unknown): unknown {
    return this.command('run', scripts.push(script) - 1);
  }

  read(script: (self: Machine) => unknown): unknown {
    return this.query('read', scripts.push(script) - 1);
  }

  /** Calls another entity. Only works within {@link run}. */
  runNested(key: string, script: (self: Machine) => unknown, method: 'read' | 'run' = 'run'): unknown {
    return ref(Scripted, 'things', key)[method](scripts.push(script) - 1);
  }

  schedule(script: (self: Machine) => unknown): void {
    this.run((self) => (self as Scripted).runLater(scripts.push(script) - 1));
  }

  command(method: string, ...args: unknown[]): unknown {
    const acknowledged = this.replica.sessions.get(this.session)!.lastApplied;
    const origin = { session: this.session, acknowledged, sequence: acknowledged + 1 };
    return unwrap(this.append({ kind: 'command', origin, calls: [this.#toCall(method, ...args)] }).outcome);
  }

  query(method: string, ...args: unknown[]): unknown {
    return unwrap(this.replica.query(this.#toCall(method, ...args)));
  }

  watch(script: (self: Machine) => unknown, onChange: () => void): void {
    this.replica.watch(this.#toCall('read', scripts.push(script) - 1), onChange);
  }

  addsData(script: (self: Machine) => unknown): boolean {
    return (
      findGrowth(this.replica, this.#toCall('run', scripts.push(script) - 1), this.session, undefined) !==
      undefined
    );
  }

  /** Runs the background work, at most `limit` entries of it, and returns these. */
  settle(limit = 10_000): readonly Applied[] {
    const steps = [];
    while (steps.length < limit && this.replica.nextDueMs < Infinity)
      steps.push(
        this.append({ kind: 'advance-time' }, Math.max(this.replica.time + 1, this.replica.nextDueMs)),
      );
    return steps;
  }

  /** Begins to copy the slots from `from` on, and returns the child. */
  startSplit(from: number): TableLog<Machine> {
    const child = new TableLog<Machine>(this.#create);
    child.replica.restore(createChildSnapshot('parent', 2 ** 40));
    child.activate();
    child.key = this.key;
    this.append(toEntry({ kind: 'split.start', group: 'child', from }));
    return child;
  }

  /** Does the work of the `Courier` once, and returns the bytes that it has carried. */
  deliver(child: TableLog<Machine>): number {
    const parts = [...this.replica.get(Split).findLink('child')!.outgoing];
    const receipt = unwrap(
      child.append(toEntry({ kind: 'split.deliver', group: 'parent', lane: 'state', parts })).outcome,
    ) as Receipt;
    this.append(toEntry({ kind: 'split.confirm', group: 'child', lane: 'state', ...receipt }));
    return parts.reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  append(proposal: Proposal, timeMs = 1_000): Applied {
    const data = encodeTimestampedProposal(timeMs, encodeProposal(proposal), this.principal);
    return this.replica.apply({ index: this.replica.appliedIndex + 1, term: 1, data });
  }

  #toCall(method: string, ...args: unknown[]) {
    return createCall(method, this.key === undefined ? args : [this.key, ...args], ID);
  }

  #createReplica(): Replica {
    const replica = new FullReplica({ encode: encodeValue, decode: decodeValue }, this.#options);
    replica.register('things', this.#create());
    return replica;
  }
}
