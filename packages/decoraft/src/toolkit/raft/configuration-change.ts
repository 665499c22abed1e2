import { ByteReader, ByteWriter, DecoraftError, MalformedBytes, unreachable } from '../base/index.js';
import { type Configuration, NO_NODE, type NodeId, nodeId } from './entry.js';

/**
 * The new role of one server. Has no effect if the server already has that role, or if `remove` names a
 * server that is not a member.
 */
export interface SingleChange {
  /** `add-learner` demotes a voter; `add-voter` promotes a learner. */
  readonly kind: 'add-voter' | 'add-learner' | 'remove';
  readonly id: NodeId;
}

/** The content of a `configuration` entry (etcd's ConfChangeV2). */
export interface ConfigurationChange {
  /**
   * - `auto`: in one step if at most one voter changes (thesis §4.1), otherwise as `joint-implicit`.
   * - `joint-implicit`: through a joint configuration that the leader leaves automatically (thesis §4.3).
   * - `joint-explicit`: through a joint configuration that stays until an empty change leaves it.
   */
  readonly transition: 'auto' | 'joint-implicit' | 'joint-explicit';
  /** Applied in order. Empty to leave the joint configuration. */
  readonly changes: readonly SingleChange[];
  /** Opaque data of the driver. */
  readonly context: Uint8Array;
}

/** Creates a configuration that is not joint. */
export function createConfiguration(members: {
  readonly voters: readonly NodeId[];
  readonly learners?: readonly NodeId[];
}): Configuration {
  const { learners = [], voters } = members;
  return { voters, votersOutgoing: [], learners, learnersNext: [], autoLeave: false };
}

export function isJoint({ votersOutgoing }: Configuration): boolean {
  return votersOutgoing.length > 0;
}

/**
 * Applies a change to a configuration (etcd's confchange). Pure: the same changes to the same configuration
 * yield the same result on every server. Majorities of consecutive configurations overlap.
 *
 * @throws DecoraftError `InvalidArgument`, with the reason:
 * - The configuration is joint and the change is not empty, or it is not joint and the change is empty.
 * - The change removes all voters, or a joint transition starts without voters.
 * - An id is empty.
 */
export function changeConfiguration(
  configuration: Configuration,
  { changes, transition }: ConfigurationChange,
): Configuration {
  if (changes.length === 0) return leaveJoint(configuration);
  if (isJoint(configuration)) {
    throw createRefusal('the configuration is joint; leave it with an empty change first');
  }
  if (transition === 'auto') {
    const changed = applyChanges(configuration, changes);
    if (countDifferences(configuration.voters, changed.voters) <= 1) return changed;
  }
  return enterJoint(configuration, changes, transition !== 'joint-explicit');
}

/** Starts a joint configuration, in which both halves must agree (§6). */
function enterJoint(
  configuration: Configuration,
  changes: readonly SingleChange[],
  autoLeave: boolean,
): Configuration {
  const { voters } = configuration;
  if (voters.length === 0)
    throw createRefusal(
      'a configuration without voters cannot become joint; add a voter with transition auto first',
    );
  return { ...applyChanges({ ...configuration, votersOutgoing: voters }, changes), autoLeave };
}

function leaveJoint(configuration: Configuration): Configuration {
  if (!isJoint(configuration))
    throw createRefusal(
      'the change is empty, which leaves a joint configuration, but the configuration is not joint',
    );
  const { learners, learnersNext, voters } = configuration;
  return createConfiguration({ voters, learners: [...learners, ...learnersNext] });
}

function applyChanges(before: Configuration, changes: readonly SingleChange[]): Configuration {
  let configuration = before;
  for (const change of changes) configuration = applyChange(configuration, change);
  if (configuration.voters.length === 0)
    throw createRefusal('the change removes all voters; keep or add at least one');
  return configuration;
}

function applyChange(configuration: Configuration, { id, kind }: SingleChange): Configuration {
  if (id === NO_NODE) throw createRefusal('the change has an empty id');
  switch (kind) {
    case 'add-voter':
      return makeVoter(configuration, id);
    case 'add-learner':
      return makeLearner(configuration, id);
    case 'remove':
      return remove(configuration, id);
    default:
      return unreachable(kind);
  }
}

function makeVoter(configuration: Configuration, id: NodeId): Configuration {
  if (configuration.voters.includes(id)) return configuration;
  const others = remove(configuration, id);
  return { ...others, voters: [...others.voters, id] };
}

function makeLearner(configuration: Configuration, id: NodeId): Configuration {
  if ([...configuration.learners, ...configuration.learnersNext].includes(id)) return configuration;
  const others = remove(configuration, id);
  // A voter of the outgoing half becomes a learner only when that half is left.
  return others.votersOutgoing.includes(id)
    ? { ...others, learnersNext: [...others.learnersNext, id] }
    : { ...others, learners: [...others.learners, id] };
}

/** Keeps the outgoing half, which votes until the joint configuration is left. */
function remove(configuration: Configuration, id: NodeId): Configuration {
  const without = (ids: readonly NodeId[]): readonly NodeId[] => ids.filter((other) => other !== id);
  const { learners, learnersNext, voters } = configuration;
  return {
    ...configuration,
    voters: without(voters),
    learners: without(learners),
    learnersNext: without(learnersNext),
  };
}

function countDifferences(left: readonly NodeId[], right: readonly NodeId[]): number {
  return countOnlyIn(left, right) + countOnlyIn(right, left);
}

function countOnlyIn(ids: readonly NodeId[], others: readonly NodeId[]): number {
  return ids.filter((id) => !others.includes(id)).length;
}

function createRefusal(why: string): DecoraftError {
  return new DecoraftError('InvalidArgument', why);
}

const VERSION = 2;
/** Stored in logs by position: append new values at the end. */
const TRANSITIONS = ['auto', 'joint-implicit', 'joint-explicit'] as const;
const KINDS = ['add-voter', 'add-learner', 'remove'] as const;

/**
 * Encodes the data of a `configuration` entry: version, transition, number of changes, kind and id of each,
 * context.
 */
export function encodeConfigurationChange({ changes, context, transition }: ConfigurationChange): Uint8Array {
  const writer = new ByteWriter(64);
  writer.u8(VERSION).u8(TRANSITIONS.indexOf(transition)).u32(changes.length);
  for (const { id, kind } of changes) writer.u8(KINDS.indexOf(kind)).text(id);
  return writer.bytes(context).finish();
}

/**
 * Decodes the data of a `configuration` entry. The result's context is a view of `data`.
 *
 * @throws DecoraftError `Corrupted` if the data is truncated, too long, of an unknown version, or has an
 *   unknown transition or kind.
 */
export function decodeConfigurationChange(data: Uint8Array): ConfigurationChange {
  try {
    return readChange(new ByteReader(data));
  } catch (cause) {
    if (!(cause instanceof MalformedBytes)) throw cause;
    throw new DecoraftError('Corrupted', `invalid configuration change: ${cause.message}`, { cause });
  }
}

function readChange(reader: ByteReader): ConfigurationChange {
  const version = reader.u8();
  if (version !== VERSION)
    throw new MalformedBytes(`version ${version} is not supported, expected ${VERSION}`);
  const transition = oneOf(TRANSITIONS, reader.u8(), 'transition');
  const changes: SingleChange[] = [];
  // A wrong count fails at the end of the data: no memory is reserved for it.
  for (let left = reader.u32(); left > 0; left--) {
    const kind = oneOf(KINDS, reader.u8(), 'change');
    changes.push({ kind, id: nodeId(reader.text()) });
  }
  const context = reader.bytes();
  reader.end();
  return { transition, changes, context };
}

function oneOf<Value>(values: readonly Value[], at: number, what: string): Value {
  const value = values[at];
  if (value === undefined) throw new MalformedBytes(`unknown ${what} ${at}`);
  return value;
}
