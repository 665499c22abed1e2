import { type ByteReader, type ByteWriter, DecoraftError, is, parseOptions } from '../base/index.js';
import { canonicalDecode, canonicalEncode } from './canonical-encoding.js';
import type { MachineId } from './ids.js';
import type { OperationTable, Schema } from './schema.js';

/**
 * Operations and version of a machine, as activated through the log. All replicas check calls and behave
 * accordingly.
 */
export interface MachineDefinition {
  readonly machine: MachineId;
  /** Name used at registration, for messages. */
  readonly name: string;
  /** A positive integer, see `StateMachine.version`. */
  readonly version: number;
  /** Output of {@link encodeOperationTable}. */
  readonly table: string;
  readonly rollback?: Rollback;
}

/** The mark of a machine that an operator has switched back to an earlier release. */
export interface Rollback {
  /** The group does not switch to these by itself. Empty once another release has been deployed. */
  readonly withdrawn: readonly { readonly release: number; readonly id: string }[];
  /** The fields that the stored state may have, although the active release lacks them. They keep their values. */
  readonly ignoredFields: readonly string[];
}

/** All kinds supported by this version. `satisfies` ensures that none is missing. */
const SCHEMA_KINDS: ReadonlySet<unknown> = /* @__PURE__ */ new Set(
  /* @__PURE__ */ Object.keys({
    void: true,
    null: true,
    boolean: true,
    number: true,
    bigint: true,
    string: true,
    date: true,
    bytes: true,
    secret: true,
    unknown: true,
    literal: true,
    template: true,
    array: true,
    tuple: true,
    record: true,
    map: true,
    set: true,
    object: true,
    union: true,
    reference: true,
  } satisfies Readonly<Record<Schema['kind'], true>>),
);

/**
 * Encodes an operation table as text for logs and snapshots. Equal tables have equal texts, regardless of the
 * order of operations, types and properties. The format is JSON; unsupported values are objects with their
 * kind: `{"bigint":"12"}`.
 */
export function encodeOperationTable(table: OperationTable): string {
  const operations = table.operations.toSorted((left, right) => left.id - right.id);
  return JSON.stringify({ ...table, operations }, (_key, value: unknown) => {
    if (typeof value === 'bigint') return { bigint: String(value) };
    if (typeof value === 'number' && !Number.isFinite(value)) return { number: String(value) };
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
    return Object.fromEntries(Object.entries(value).toSorted(([left], [right]) => (left < right ? -1 : 1)));
  });
}

/**
 * Decodes the output of {@link encodeOperationTable}.
 *
 * @param name Name of the machine, for messages.
 * @throws DecoraftError `SchemaMismatch` if a newer version of Decoraft wrote the table and this one does not
 *   support it.
 */
export function decodeOperationTable(text: string, name: string): OperationTable {
  const createVersionError = (what: string): DecoraftError =>
    new DecoraftError(
      'SchemaMismatch',
      `the group uses a table of ${name} ${what}; start a newer version of Decoraft`,
    );
  let table: OperationTable;
  try {
    // A reviver makes parsing many times slower, and few tables need it.
    table = JSON.parse(text, ENCODED_VALUE.test(text) ? reviveValue : undefined) as OperationTable;
  } catch (cause) {
    throw new DecoraftError('SchemaMismatch', `the operation table of ${name} is not valid JSON`, { cause });
  }
  const { format, operations, types } = table;
  if ((format as number) !== 1 || !Array.isArray(operations) || typeof types !== 'object') {
    throw createVersionError(`in the format ${String(format)}`);
  }
  for (const { parameters, rest, result } of operations) {
    const schemas = [...parameters, ...(rest ? [rest] : [])].map(({ schema }) => schema);
    assertKnownKinds([...schemas, result], createVersionError);
  }
  assertKnownKinds(Object.values(types), createVersionError);
  return table;
}

/** Visits everything that a schema consists of. Parts that are not schemas have no `kind`. */
function assertKnownKinds(
  parts: readonly unknown[],
  createVersionError: (what: string) => DecoraftError,
): void {
  for (const part of parts) {
    if (typeof part !== 'object' || part === null) continue;
    const { kind } = part as { readonly kind?: unknown };
    if (kind !== undefined && !SCHEMA_KINDS.has(kind))
      throw createVersionError(`with a schema of kind ${JSON.stringify(kind)}`);
    assertKnownKinds(Object.values(part), createVersionError);
  }
}

const ENCODED_VALUE = /"(?:bigint|number)":/;

function reviveValue(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  const [only, ...more] = Object.entries(value);
  if (!only || more.length > 0 || typeof only[1] !== 'string') return value;
  if (only[0] === 'bigint') return BigInt(only[1]);
  return only[0] === 'number' ? Number(only[1]) : value;
}

/** As in entries, so that a restored definition has its properties in the same order as an applied one. */
export function writeMachineDefinition(writer: ByteWriter, definition: MachineDefinition): void {
  writer.bytes(canonicalEncode(definition));
}

export function readMachineDefinition(reader: ByteReader): MachineDefinition {
  return canonicalDecode(reader.bytes()) as MachineDefinition;
}

/**
 * Limits for the state that a group keeps for its clients. Agreed on through the log, and equal on all
 * replicas.
 */
export interface GroupLimits {
  /** Open sessions of the group, other than brief ones. More are refused with `Overloaded`. */
  readonly sessions: number;
  /** Unacknowledged replies of one session. Further commands are refused with `Overloaded`. */
  readonly cachedReplies: number;
  /** Bytes of these replies. */
  readonly cachedReplyBytes: number;
  /** Subscriptions of the group. More are refused with `Overloaded`. */
  readonly subscriptions: number;
  /**
   * Unacknowledged events of one subscription. Above, the subscription ends with `SubscriptionOverflow`. All named
   * subscriptions together have four times this limit.
   */
  readonly pendingEvents: number;
  /** The same limit for the bytes of unacknowledged events. A single larger event also ends its subscriptions. */
  readonly pendingEventBytes: number;
  /**
   * Pending timers of all machines without entities together. A client's command that adds more fails with
   * `Overloaded`.
   */
  readonly timers: number;
  /**
   * Pending messages for this group, and after a split for each neighbouring part (shard). A client's command that
   * sends more fails with `Overloaded`.
   */
  readonly messages: number;
  /**
   * The same limit for the bytes of all pending messages, with 512 added for each message. Dead letters have as much
   * again, and at least the default.
   */
  readonly messageBytes: number;
}

/**
 * The limits on which the nodes of a group agree. `startNode({ groupLimits })` sets them for a new group,
 * `node.raft.configure({ … })` changes them later, and `node.raft.limits` shows them.
 */
export type GroupLimitOptions = Partial<Omit<GroupLimits, 'cachedReplies' | 'cachedReplyBytes'>>;

/**
 * Apply until the group agrees on others. Never change them: replicas must interpret old logs in the same
 * way.
 */
export const DEFAULT_GROUP_LIMITS: GroupLimits = {
  sessions: 10_000,
  cachedReplies: 16_384,
  cachedReplyBytes: 64 * 1024 * 1024,
  subscriptions: 100_000,
  pendingEvents: 100_000,
  pendingEventBytes: 64 * 1024 * 1024,
  timers: 100_000,
  messages: 100_000,
  messageBytes: 64 * 1024 * 1024,
};

/** One byte in logs and images. Never renumber. */
const LIMIT_CODE = {
  sessions: 1,
  cachedReplies: 2,
  cachedReplyBytes: 3,
  subscriptions: 4,
  pendingEvents: 5,
  pendingEventBytes: 6,
  timers: 7,
  messages: 8,
  messageBytes: 9,
} as const satisfies Record<keyof GroupLimits, number>;

const LIMIT_NAMES = Object.keys(LIMIT_CODE) as readonly (keyof GroupLimits)[];
/** Counts and lengths are stored in four bytes. */
const LIMIT = is.integer(1, 0xffff_ffff);
const LIMITS = is.numbers(DEFAULT_GROUP_LIMITS, LIMIT);
const LIMIT_OPTIONS = is.options<GroupLimitOptions>({
  sessions: LIMIT,
  subscriptions: LIMIT,
  pendingEvents: LIMIT,
  pendingEventBytes: LIMIT,
  timers: LIMIT,
  messages: LIMIT,
  messageBytes: LIMIT,
});

/**
 * Checks limits as an application may set them. Tests and the simulator pass the others to the parts of a
 * node, to reach them quickly.
 *
 * @throws DecoraftError `InvalidArgument` for an unknown limit or an invalid value.
 */
export function checkGroupLimitOptions(given: GroupLimitOptions = {}): void {
  parseOptions('groupLimits', LIMIT_OPTIONS, given);
}

/**
 * Checks limits and drops undefined ones.
 *
 * @throws DecoraftError `InvalidArgument` for an unknown limit or an invalid value.
 */
export function checkGroupLimits(
  given: Readonly<Partial<Record<keyof GroupLimits, unknown>>>,
): Partial<GroupLimits> {
  parseOptions('groupLimits', LIMITS, given);
  return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
}

/** Writes limits in a fixed order, so that equal limits have equal bytes. */
export function writeGroupLimits(writer: ByteWriter, limits: Partial<GroupLimits>): void {
  const given = LIMIT_NAMES.flatMap((name) => {
    const value = limits[name];
    return value === undefined ? [] : [{ code: LIMIT_CODE[name], value }];
  });
  writer.u8(given.length);
  for (const { code, value } of given) writer.u8(code).u32(value);
}

/** @throws DecoraftError `InvalidArgument` for a limit unknown to this version, or an invalid value. */
export function readGroupLimits(reader: ByteReader): Partial<GroupLimits> {
  const limits: Record<string, number> = {};
  for (let left = reader.u8(); left > 0; left--) {
    const code = reader.u8();
    const name = LIMIT_NAMES.find((known) => LIMIT_CODE[known] === code);
    if (!name) throw new DecoraftError('InvalidArgument', `unknown group limit number ${code}`);
    limits[name] = reader.u32();
  }
  return checkGroupLimits(limits);
}
