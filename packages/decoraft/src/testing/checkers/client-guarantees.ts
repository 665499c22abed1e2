import { compareEventPositions, type EventPosition } from '../../toolkit/protocol/index.js';
import { toIndex, type LogReader } from '../../toolkit/raft/index.js';
import { describeOperation, InvariantViolated, type Operation, showValue } from './history.js';

/** Log position of a command, according to its response. */
export interface AcknowledgedWrite {
  readonly client: string;
  /** Unique ID of the command, for reports. */
  readonly id: string;
  readonly index: number;
  readonly term: number;
}

/** The committed part of a node's log. */
export interface CommittedLogPart {
  readonly node: string;
  readonly commit: number;
  readonly log: Pick<LogReader, 'firstIndex' | 'term'>;
}

/**
 * Checks that acknowledged commands stay in the log at their reported position, on every node that has
 * committed that far.
 */
export class AcknowledgedWrites {
  readonly #writes = new Map<number, AcknowledgedWrite>();

  /** Records a response. Retries of one command have the same position; two commands never share one. */
  acknowledged(write: AcknowledgedWrite): void {
    const known = this.#writes.get(write.index);
    this.#writes.set(write.index, known ?? write);
    if (!known || (known.id === write.id && known.term === write.term)) return;
    throw new InvariantViolated({
      fact: 'acknowledged-writes',
      finding:
        `entry ${write.index} was acknowledged to ${known.client} as ${known.id} in term ${known.term}, ` +
        `and to ${write.client} as ${write.id} in term ${write.term}`,
      nodes: [known.client, write.client],
      indexes: [write.index],
    });
  }

  /**
   * Checks all recorded commands on one node. Uncommitted entries may still arrive, unless the cluster is
   * `settled`: all nodes are up and idle. Entries below the snapshot are skipped.
   */
  assertPresentOn({ commit, log, node }: CommittedLogPart, settled: boolean): void {
    const first = log.firstIndex();
    for (const write of this.#writes.values()) {
      if (write.index < first) continue;
      if (write.index > commit && !settled) continue;
      const term = write.index > commit ? undefined : log.term(toIndex(write.index));
      if (term === write.term) continue;
      const found =
        term === undefined
          ? `${node} has committed ${commit} entries`
          : `${node} has an entry of term ${term} there`;
      throw new InvariantViolated({
        fact: 'acknowledged-writes',
        finding: `${write.id} of ${write.client} was acknowledged as entry ${write.index} of term ${write.term}; ${found}`,
        nodes: [node, write.client],
        indexes: [write.index],
      });
    }
  }
}

/** A command as its client knows it. */
export interface IssuedCommand {
  /** Unique: a marker in the arguments, or session and sequence number. Retries of a command share its ID. */
  readonly id: string;
  readonly process: string;
  /** As in {@link Operation}: `returned` means acknowledged, `failed` means reported as not applied. */
  readonly outcome: 'returned' | 'unknown' | 'failed';
}

/** An effect of a command, found in the state or the log. */
export interface Effect {
  readonly id: string;
  /** Log index, or position in a list. */
  readonly index: number;
}

/** Returns the commands of a history: all operations for which `getId` returns an ID. */
export function issuedCommands<Input, Output>(
  operations: readonly Operation<Input, Output>[],
  getId: (input: Input) => string | undefined,
): readonly IssuedCommand[] {
  return operations.flatMap(({ input, outcome, process }) => {
    const id = getId(input);
    return id === undefined ? [] : [{ id, process, outcome: outcome.kind }];
  });
}

/**
 * Checks that every acknowledged command took effect exactly once, every command with an unknown outcome at
 * most once, and every command reported as not applied never. No other effects are allowed.
 *
 * @param where Name of the node or client with this state, for reports.
 */
export function assertExactlyOnce(
  where: string,
  commands: readonly IssuedCommand[],
  effects: readonly Effect[],
): void {
  const issued = new Map(commands.map((command) => [command.id, command]));
  const found = new Map<string, Effect>();
  const createViolation = (id: string, what: string, indexes: readonly number[]): InvariantViolated => {
    const process = issued.get(id)?.process;
    return new InvariantViolated({
      fact: 'exactly-once',
      finding: `command ${id}${process === undefined ? '' : ` of ${process}`} ${what} on ${where}`,
      nodes: process === undefined ? [where] : [where, process],
      indexes,
    });
  };
  for (const effect of effects) {
    const { id, index } = effect;
    const first = found.get(id);
    if (first)
      throw createViolation(id, `took effect at ${first.index} and again at ${index}`, [first.index, index]);
    const command = issued.get(id);
    if (!command) throw createViolation(id, `took effect at ${index}, but no client sent it`, [index]);
    if (command.outcome === 'failed') {
      throw createViolation(id, `was reported as not applied, but took effect at ${index}`, [index]);
    }
    found.set(id, effect);
  }
  for (const { id, outcome } of commands) {
    if (outcome === 'returned' && !found.has(id))
      throw createViolation(id, 'was acknowledged, but had no effect', []);
  }
}

interface KnownHash {
  readonly node: string;
  readonly hash: string | number;
}

/** Nodes are rarely further apart than this. Limits memory in runs with millions of entries. */
const DEFAULT_KEPT_HASHES = 100_000;

/** Checks that two nodes with the same applied index have the same state hash (C50). */
export class StateHashes {
  readonly #known = new Map<number, KnownHash>();
  readonly #kept: number;

  /** @param kept Number of applied indexes to remember. The oldest are forgotten first. */
  constructor(kept = DEFAULT_KEPT_HASHES) {
    this.#kept = kept;
  }

  /**
   * Records that a node has applied exactly the entries up to `applied`. Also call this after restoring a
   * snapshot.
   */
  applied(node: string, applied: number, hash: string | number): void {
    const known = this.#known.get(applied);
    if (!known) {
      this.#known.set(applied, { node, hash });
      for (const oldest of this.#known.keys()) {
        if (this.#known.size <= this.#kept) break;
        this.#known.delete(oldest);
      }
      return;
    }
    if (known.hash === hash) return;
    throw new InvariantViolated({
      fact: 'state-hashes',
      finding:
        `at applied index ${applied}, ${known.node} has state hash ${known.hash} and ${node} has ${hash}: ` +
        'a command is not deterministic, or an entry was applied twice or not at all',
      nodes: [known.node, node],
      indexes: [applied],
    });
  }
}

export interface PositionedEvent {
  readonly position: EventPosition;
  readonly value: unknown;
}

/** Everything that one subscription received. */
export interface SubscriptionRecord {
  readonly name: string;
  /** Start of the subscription. All later events must arrive. */
  readonly after: EventPosition;
  /** In order of arrival. */
  readonly received: readonly PositionedEvent[];
  /**
   * Position up to which all events must have arrived, once the cluster is idle. By default, the last
   * received event.
   */
  readonly through?: EventPosition;
}

/**
 * Checks that a subscriber received every event once, in log order and without gaps.
 *
 * @param published All events of the subscription by position, derived from the committed log.
 */
export function assertReceivedInOrder(
  subscription: SubscriptionRecord,
  published: readonly PositionedEvent[],
): void {
  const { after, name, received, through } = subscription;
  const expected = published.filter(({ position }) => compareEventPositions(position, after) > 0);
  const createViolation = (what: string, positions: readonly EventPosition[]): InvariantViolated =>
    new InvariantViolated({
      fact: 'event-order',
      finding: `${name} ${what}`,
      nodes: [name],
      indexes: positions.map(({ index }) => index),
    });

  let last = after;
  for (const [at, event] of received.entries()) {
    const { position, value } = event;
    const place = formatPosition(position);
    const order = compareEventPositions(position, last);
    if (order === 0)
      throw createViolation(`received the event at ${place} twice, or before the subscription started`, [
        position,
      ]);
    if (order < 0)
      throw createViolation(`received the event at ${place} after the one at ${formatPosition(last)}`, [
        position,
        last,
      ]);
    last = position;
    const next = expected[at];
    const gap = next ? compareEventPositions(next.position, position) : 1;
    if (next && gap < 0) {
      throw createViolation(
        `missed the event at ${formatPosition(next.position)}, but received the one at ${place}`,
        [next.position, position],
      );
    }
    if (!next || gap > 0)
      throw createViolation(`received an event at ${place}, where none exists`, [position]);
    if (showValue(value) !== showValue(next.value)) {
      throw createViolation(`received ${showValue(value)} at ${place} instead of ${showValue(next.value)}`, [
        position,
      ]);
    }
  }
  const missing = expected[received.length];
  if (!missing || !through || compareEventPositions(missing.position, through) > 0) return;
  throw createViolation(`never received the event at ${formatPosition(missing.position)}`, [
    missing.position,
  ]);
}

function formatPosition({ index, ordinal }: EventPosition): string {
  return `${index}.${ordinal}`;
}

/**
 * Checks that the commands of each process took effect in the order in which they were issued, even if the
 * process did not wait for the responses.
 *
 * @param where Name of the node or client with this state, for reports.
 * @param commands In the order in which they were issued. Each process has one session at a time.
 * @param effects Indexes of different processes need not be comparable.
 */
export function assertIssueOrder(
  where: string,
  commands: readonly IssuedCommand[],
  effects: readonly Effect[],
): void {
  const issued = new Map(commands.map(({ id, process }, place) => [id, { process, place }]));
  /** For each process, the latest issued command among the effects so far. */
  const last = new Map<string, { readonly effect: Effect; readonly place: number }>();
  for (const effect of effects.toSorted((left, right) => left.index - right.index)) {
    const command = issued.get(effect.id);
    if (!command) continue;
    const { place, process } = command;
    const before = last.get(process);
    if (before && before.place > place) {
      throw new InvariantViolated({
        fact: 'issue-order',
        finding: `command ${effect.id} of ${process} was issued before ${before.effect.id}, but took effect after it on ${where}`,
        nodes: [where, process],
        indexes: [before.effect.index, effect.index],
      });
    }
    last.set(process, { effect, place });
  }
}

/**
 * An observation of an operation, as a number that never decreases along the log: a log index, a counter or
 * the length of a list.
 */
export interface SessionObservation {
  /** Name of the observed value. Observations of different values are not compared. */
  readonly of: string;
  readonly version: number;
}

interface Event<Input, Output> {
  readonly sequence: number;
  readonly operation: Operation<Input, Output>;
  readonly observation: SessionObservation;
  readonly isReturn: boolean;
}

interface LatestObservation<Input, Output> {
  readonly version: number;
  readonly operation: Operation<Input, Output>;
}

/**
 * Checks session order: once a process has observed a version, none of its later operations observes an older
 * one. So reads never go back in time, and processes read their own writes. Operations that overlap, or
 * belong to different processes, are not compared.
 *
 * @param getObservation Returns the observation of a completed operation; `undefined` to skip it. Writes
 *   observe their own effect, and events the version they report.
 */
export function assertSessionOrder<Input, Output>(
  operations: readonly Operation<Input, Output>[],
  getObservation: (operation: Operation<Input, Output>) => SessionObservation | undefined,
): void {
  /** The latest observation of each process and subject. */
  const newest = new Map<string, LatestObservation<Input, Output>>();
  /** The minimum version for each operation in flight. */
  const minimum = new Map<number, LatestObservation<Input, Output>>();
  for (const { isReturn, operation, observation } of getEvents(operations, getObservation)) {
    const key = JSON.stringify([operation.process, observation.of]);
    const seen = newest.get(key);
    if (!isReturn) {
      if (seen) minimum.set(operation.id, seen);
      continue;
    }
    const needed = minimum.get(operation.id);
    if (needed && observation.version < needed.version)
      throw createOrderViolation(needed, { operation, ...observation }, observation);
    if (!seen || seen.version < observation.version)
      newest.set(key, { operation, version: observation.version });
  }
}

function getEvents<Input, Output>(
  operations: readonly Operation<Input, Output>[],
  getObservation: (operation: Operation<Input, Output>) => SessionObservation | undefined,
): readonly Event<Input, Output>[] {
  return operations
    .flatMap((operation): readonly Event<Input, Output>[] => {
      const { invoked, outcome } = operation;
      const observation = outcome.kind === 'returned' ? getObservation(operation) : undefined;
      if (outcome.kind !== 'returned' || !observation) return [];
      return [
        { sequence: invoked.sequence, operation, observation, isReturn: false },
        { sequence: outcome.at.sequence, operation, observation, isReturn: true },
      ];
    })
    .toSorted((left, right) => left.sequence - right.sequence);
}

function createOrderViolation<Input, Output>(
  earlier: LatestObservation<Input, Output>,
  later: LatestObservation<Input, Output>,
  { of }: SessionObservation,
): InvariantViolated {
  const { process } = later.operation;
  return new InvariantViolated({
    fact: 'session-order',
    finding:
      `${process} observed version ${earlier.version} of ${of}, and later version ${later.version}:\n` +
      `  ${describeOperation(earlier.operation)}\n  ${describeOperation(later.operation)}`,
    nodes: [process],
    indexes: [earlier.version, later.version],
  });
}
