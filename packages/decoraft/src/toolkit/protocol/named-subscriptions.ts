/**
 * Named subscriptions are the operations of a machine that every group has. So they need no kinds of entries
 * of their own. A consumer is an ordinary subscription to the event {@link CONSUME_NAMED}.
 *
 * The operations and the encoding of events are part of the log's format.
 */
import { DecoraftError } from '../base/index.js';
import type { Contract } from './contract.js';
import { machineId, type OperationId, operationId } from './ids.js';
import type { EventPosition } from './log-entries.js';
import type { Operation, OperationKind, Schema } from './schema.js';

export const SUBSCRIPTIONS_NAME = 'decoraft.subscriptions';
export const SUBSCRIPTIONS_MACHINE = /* @__PURE__ */ machineId(SUBSCRIPTIONS_NAME);

/** Per group. */
export const MAX_NAMED_SUBSCRIPTIONS = 64;
const MAX_EVENTS = 64;
const NAME = /^[\w.-]{1,128}$/;

/**
 * The behaviour of a named subscription at the group's limits `pendingEvents` and `pendingEventBytes`. More
 * than four subscriptions share four times these limits equally.
 *
 * - `refuse`: commands that would add an event fail with `Overloaded`, until a consumer has caught up.
 * - `end`: the subscription ends with `SubscriptionOverflow`, and drops its events.
 */
export type WhenFull = 'refuse' | 'end';

/**
 * The first arguments of all operations. They repeat the definition, so that the leader can authorise a call
 * by its arguments alone, even if it has not applied the entry that created the subscription.
 */
export type NamedSelection = readonly [name: string, machine: string, events: readonly OperationId[]];

/** Splits the validated arguments of an operation into the selection and the argument that follows it. */
export function splitNamedArguments<Last>(args: readonly unknown[]): [NamedSelection, Last] {
  return [args.slice(0, 3) as unknown as NamedSelection, args[3] as Last];
}

function createOperation(name: string, kind: OperationKind, more: Record<string, Schema>): Operation {
  const all: Record<string, Schema> = {
    name: { kind: 'string' },
    machine: { kind: 'string' },
    events: { kind: 'array', element: { kind: 'number' } },
    ...more,
  };
  const parameters = Object.entries(all).map(([key, schema]) => ({ name: key, schema, optional: false }));
  return { id: operationId(name), name, kind, parameters, result: { kind: 'unknown' } };
}

/**
 * Creates a subscription, or changes `whenFull` of an equal one. With `null`, the subscription must exist, and
 * stays as it is. Returns {@link EventContracts}.
 */
export const CREATE_NAMED = /* @__PURE__ */ createOperation('create', 'cmd', {
  whenFull: {
    kind: 'union',
    options: [{ kind: 'literal', value: 'refuse' }, { kind: 'literal', value: 'end' }, { kind: 'null' }],
  },
});

/** Returns whether the subscription existed. */
export const DELETE_NAMED = /* @__PURE__ */ createOperation('delete', 'cmd', {});

/** Drops the oldest event if it has this position, and returns whether it did. */
export const SKIP_NAMED = /* @__PURE__ */ createOperation('skip', 'cmd', { position: { kind: 'string' } });

/**
 * Takes the sum of `version` and `indexOffset` in {@link EventContracts}, which shows that the consumer uses both. Its
 * values are {@link StoredEvent}s.
 */
export const CONSUME_NAMED = /* @__PURE__ */ createOperation('consume', 'sub', {
  version: { kind: 'number' },
});

/** The types of the selected events in the version of the machine that the group runs. */
export interface EventContracts {
  readonly version: number;
  readonly contracts: readonly Contract[];
  /** The fencing token of a consumer is higher than its ID by this. Absent if it is 0. */
  readonly indexOffset?: number;
}

/**
 * An event of a named subscription. Its parameters have the canonical encoding. The last two elements are the position
 * that programs see. They are missing if that is the position in the log.
 */
export type StoredEvent = readonly [
  timeMs: number,
  version: number,
  event: OperationId,
  parameters: Uint8Array,
  value: Uint8Array,
  index?: number,
  ordinal?: number,
];

/** Returns the position that programs see for an event, given its position in the log. */
export function getShownPosition(stored: StoredEvent, inLog: EventPosition): EventPosition {
  return { index: stored[5] ?? inLog.index, ordinal: stored[6] ?? inLog.ordinal };
}

/** A named subscription and its lag. */
export interface NamedSubscriptionRecord {
  readonly name: string;
  /** The registered name of the machine or of the entities. */
  readonly machine: string;
  /** `name` is `#` and the ID if the machine no longer has the event. */
  readonly events: readonly { readonly id: number; readonly name: string }[];
  readonly whenFull: WhenFull;
  /** Whether it has exceeded its limit and lost events. It then stays until it is deleted. */
  readonly hasOverflowed: boolean;
  /** The active consumer and those that stand by. */
  readonly consumers: number;
  /** The position of the last acknowledged event; absent before the first. */
  readonly acknowledged?: string;
  /** Events that are not acknowledged. */
  readonly pendingEvents: number;
  readonly pendingBytes: number;
  /** The log time of the oldest of them, in milliseconds since 1970. */
  readonly oldestTimeMs?: number;
  /** The used part of the nearer one of its two limits: 1 is full. */
  readonly usedFraction: number;
}

/** The event of a named subscription that its consumer must handle next. */
export interface OldestEventRecord {
  readonly position: string;
  readonly name: string;
  /** Log time in milliseconds since 1970. */
  readonly timeMs: number;
  /** JSON, cut after 10,000 characters. The key of an entity is the first parameter. */
  readonly parameters: string;
  readonly value: string;
}

/** Returns a text of 27 characters. Texts sort like their positions. */
export function formatPosition({ index, ordinal }: EventPosition): string {
  return `${String(index).padStart(16, '0')}-${String(ordinal).padStart(10, '0')}`;
}

/** Reverses {@link formatPosition}. @throws DecoraftError `InvalidArgument` */
export function parsePosition(text: string): EventPosition {
  if (!/^\d{16}-\d{10}$/.test(text))
    throw new DecoraftError('InvalidArgument', `${JSON.stringify(text)} is not the position of an event`);
  return { index: Number(text.slice(0, 16)), ordinal: Number(text.slice(17)) };
}

/** @throws DecoraftError `InvalidArgument` */
export function checkNamedSelection([name, , events]: NamedSelection): void {
  if (typeof name !== 'string' || !NAME.test(name)) {
    const message = `the name of a subscription must have 1 to 128 letters, digits and the characters . - _`;
    throw new DecoraftError('InvalidArgument', `${message}; got ${JSON.stringify(name)?.slice(0, 140)}`);
  }
  const isAscending = events.every((id, at) => id > (events[at - 1] ?? -1));
  if (events.length >= 1 && events.length <= MAX_EVENTS && isAscending) return;
  throw new DecoraftError(
    'InvalidArgument',
    `subscription ${name}: list 1 to ${MAX_EVENTS} different events`,
  );
}
