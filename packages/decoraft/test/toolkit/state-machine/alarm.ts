import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import {
  encodeProposal,
  type Outcome,
  type Proposal,
  type SessionId,
  encodeTimestampedProposal,
  type TimerId,
} from '../../../src/toolkit/protocol/index.js';
import {
  type Applied,
  cmd,
  defineOperations,
  event,
  qry,
  type Replica,
  StateMachine,
  sub,
} from '../../../src/toolkit/state-machine/index.js';
import { call, jsonCodec, createTable } from './fixtures.js';

/** The context of a command that ran. */
export interface Rung {
  readonly name: string;
  readonly index: number;
  readonly term: number;
  readonly time: number;
  readonly isTimer: boolean;
  readonly chance: number;
}

/** A machine that records which commands ran; every command can be scheduled. */
export class Alarm extends StateMachine {
  readonly rung: Rung[] = [];
  readonly set: TimerId[] = [];

  @sub onRung = event<(name: string) => string>();

  @cmd setFor(delayMs: number, name: string): number {
    const timer = this.schedule(delayMs, 'ring', name);
    this.set.push(timer);
    return timer;
  }

  @cmd setAny(delayMs: unknown, method: string, args: readonly unknown[]): number {
    const schedule = (this as unknown as { schedule(...given: unknown[]): TimerId }).schedule.bind(this);
    return schedule(delayMs, method, ...args);
  }

  @cmd setAll(delayMs: number, names: string[]): void {
    this.schedule(delayMs, 'ringAll', names);
    names.push('too late');
  }

  @cmd ringAll(names: string[]): void {
    for (const name of names) this.ring(name);
    names.push('its own');
  }

  @cmd unset(timer: number): boolean {
    return this.cancel(timer as TimerId);
  }

  @cmd ring(name: string): void {
    const { index, random, session, term, time } = this.context;
    this.rung.push({ name, index, term, time, isTimer: session === undefined, chance: random() });
    this.onRung('any').notify(name);
    this.onRung(name).notify(name);
  }

  /** Rings `times` times: each timer schedules the next. */
  @cmd again(times: number, delayMs: number): void {
    this.ring(`again ${times}`);
    if (times > 1) this.schedule(delayMs, 'again', times - 1, delayMs);
  }

  @cmd hush(timer: number): void {
    this.ring(`hush ${timer}`);
    this.cancel(timer as TimerId);
  }

  @cmd setAndFail(delayMs: number, message: string): never {
    this.setFor(delayMs, 'set before the failure');
    this.onRung('any').notify('never delivered');
    throw new Error(message);
  }

  @qry heard(): readonly Rung[] {
    return this.rung;
  }

  @qry peek(): void {
    this.schedule(1, 'ring', 'from a query');
  }

  @qry silence(): boolean {
    return this.cancel(1 as TimerId);
  }
}
const [text, number, any] = [{ kind: 'string' }, { kind: 'number' }, { kind: 'unknown' }] as const;
const texts = { kind: 'array', element: text } as const;
defineOperations(
  Alarm,
  createTable('Alarm', {
    onRung: ['sub', text],
    setFor: ['cmd', number, text],
    setAny: ['cmd', any, text, { kind: 'array', element: any }],
    setAll: ['cmd', number, texts],
    ringAll: ['cmd', texts],
    unset: ['cmd', number],
    ring: ['cmd', text],
    again: ['cmd', number, number],
    hush: ['cmd', number],
    setAndFail: ['cmd', number, text],
    heard: ['qry'],
    peek: ['qry'],
    silence: ['qry'],
  }),
);

export function alarmReplica(...names: readonly string[]): Replica {
  const replica = new ActiveReplica(jsonCodec);
  for (const name of names.length > 0 ? names : ['alarm']) replica.register(name, new Alarm());
  return replica;
}

export const getValue = (outcome: Outcome): unknown =>
  outcome.kind === 'value' ? jsonCodec.decode(outcome.value) : `${outcome.code}: ${outcome.message}`;

/** A log with one open session that applies each entry to all replicas at once. */
export class AlarmLog {
  readonly session = 1 as SessionId;
  readonly replicas: [Replica, ...Replica[]];
  #index = 0;
  #sequence = 0;
  #time = 1_000;

  constructor(first = alarmReplica(), ...others: readonly Replica[]) {
    this.replicas = [first, ...others];
    this.append({ kind: 'open-session', timeoutMs: 5_000 });
  }

  /** @returns The result of the first replica. */
  append(proposal: Proposal): Applied {
    const data = encodeTimestampedProposal(this.#time, encodeProposal(proposal));
    this.#index += 1;
    const entry = { index: this.#index, term: 3, data };
    const [first, ...others] = this.replicas;
    const applied = first.apply(entry);
    for (const other of others) other.apply(entry);
    return applied;
  }

  /** Sets the time of the entries that follow. */
  at(time: number): this {
    this.#time = time;
    return this;
  }

  /** Appends an entry that only advances the time. */
  pass(time: number): Applied {
    return this.at(time).append({ kind: 'advance-time' });
  }

  command(operation: string, ...args: unknown[]): Applied {
    return this.commandOn('alarm', operation, ...args);
  }

  commandOn(machine: string, operation: string, ...args: unknown[]): Applied {
    const origin = { session: this.session, sequence: ++this.#sequence, acknowledged: 0 };
    return this.append({ kind: 'command', origin, calls: [call(machine, operation, ...args)] });
  }

  subscribe(name: string): number {
    const origin = { session: this.session, sequence: ++this.#sequence, acknowledged: 0 };
    return this.append({ kind: 'subscribe', origin, ...call('alarm', 'onRung', name) }).index;
  }

  rung(replica = this.replicas[0], machine = 'alarm'): readonly Rung[] {
    const request = call(machine, 'heard');
    return getValue(replica.query(request)) as readonly Rung[];
  }

  names(replica?: Replica): readonly string[] {
    return this.rung(replica).map(({ name }) => name);
  }
}
