/** Named subscriptions in a dump. Their events keep their positions, so a consumer recognises those that it has handled. */
import { DecoraftError } from '../../toolkit/base/index.js';
import {
  canonicalDecode,
  canonicalEncode,
  checkNamedSelection,
  compareEventPositions,
  formatPosition,
  type ImportStatus,
  MAX_NAMED_SUBSCRIPTIONS,
  type NamedSelection,
  type OperationId,
  parsePosition,
  type StoredEvent,
  type WhenFull,
} from '../../toolkit/protocol/index.js';
import { findDumpedOperation } from '../../toolkit/state-machine/features/operator/imported-data.js';
import { findActivated } from '../../toolkit/state-machine/features/operator/intervention.js';
import {
  type ActivatedOperations,
  getFirstName,
} from '../../toolkit/state-machine/machines/machine-versions.js';
import type { GroupTable } from '../../toolkit/state-machine/seams/seams.js';
import type { ReplicaCore } from '../../toolkit/state-machine/replica/replica-core.js';
import { NamedTopic, readPosition } from './named-topic.js';

interface DumpedEvent {
  readonly position: string;
  readonly name: string;
  readonly time: Date;
  readonly version: number;
  /** The key of an entity is the first. */
  readonly parameters: readonly unknown[];
  readonly value: unknown;
}

interface DumpedSubscription {
  readonly name: string;
  readonly machine: string;
  readonly events: readonly string[];
  readonly whenFull: WhenFull;
  readonly hasOverflowed: boolean;
  /** The events that no consumer has acknowledged. */
  readonly pending: readonly DumpedEvent[];
}

/** @param replace Installs the topics. */
export function createNamedTable(
  core: ReplicaCore,
  getTopics: () => readonly NamedTopic[],
  replace: (topics: readonly NamedTopic[]) => void,
): GroupTable<DumpedSubscription> {
  const find = (row: DumpedSubscription): NamedTopic | undefined =>
    getTopics().find(({ name }) => name === row.name);
  return {
    name: '_subscriptions',
    rowType:
      "{ name: string; machine: string; events: string[]; whenFull: 'refuse' | 'end'; hasOverflowed: boolean; " +
      'pending: { position: string; name: string; time: Date; version: number; parameters: unknown[]; value: unknown }[] }',
    hasUserData: true,
    list: () => getTopics().map((topic) => toRow(core, topic)),
    compare: (rows) => rows.map((row) => compare(find(row), toTopic(core, row))),
    adopt(rows) {
      const pairs = rows.map((row) => ({ known: find(row), imported: toTopic(core, row) }));
      const added = pairs.flatMap(({ imported, known }) => (known ? [] : imported));
      const names = new Set([...getTopics(), ...added].map(({ name }) => name));
      if (names.size > MAX_NAMED_SUBSCRIPTIONS || names.size < getTopics().length + added.length) {
        const problem = `a group has at most ${MAX_NAMED_SUBSCRIPTIONS} named subscriptions, with different names`;
        throw new DecoraftError('InvalidArgument', `${problem}; delete some`);
      }
      const statuses = pairs.map(({ imported, known }) => {
        const status = compare(known, imported);
        if (!known || status !== 'created') return status;
        for (const { position, value } of imported.from(0)) known.publish(position, value);
        core.effects.addNotices([{ kind: 'events', key: known.key }]);
        return status;
      });
      replace([...getTopics(), ...added]);
      core.features.settingsChanged();
      return statuses;
    },
  };
}

/** Older events must not follow newer ones. So an existing subscription only takes them if it never had an event. */
function compare(known: NamedTopic | undefined, imported: NamedTopic): ImportStatus {
  if (!known) return 'created';
  if (known.key !== imported.key || known.hasOverflowed !== imported.hasOverflowed) return 'kept';
  if (!imported.first) return 'unchanged';
  if (!known.first) return known.acknowledged ? 'kept' : 'created';
  return compareEventPositions(readPosition(known.first), readPosition(imported.first)) === 0
    ? 'unchanged'
    : 'kept';
}

function toRow({ codec, machines }: ReplicaCore, topic: NamedTopic): DumpedSubscription {
  const { hasOverflowed, name, selection, whenFull } = topic;
  const table = machines.activations.of(topic.machine)!;
  const getName = (id: OperationId): string => table.operations.get(id)?.name ?? `#${id}`;
  const pending = topic.from(0).map((event): DumpedEvent => {
    const [timeMs, version, id, parameters, value] = codec.decode(event.value) as StoredEvent;
    return {
      position: formatPosition(readPosition(event)),
      name: getName(id),
      time: new Date(timeMs),
      version,
      parameters: canonicalDecode(parameters) as unknown[],
      value: codec.decode(value),
    };
  });
  return { name, machine: table.name, events: selection[2].map(getName), whenFull, hasOverflowed, pending };
}

function toTopic(core: ReplicaCore, row: DumpedSubscription): NamedTopic {
  const { codec, commands } = core;
  const table = findActivated(core, row.machine);
  const ids = row.events.map((event) => findEvent(table, event)).toSorted((one, other) => one - other);
  const selection: NamedSelection = [row.name, getFirstName(table), ids];
  checkNamedSelection(selection);
  const topic = new NamedTopic(selection);
  topic.whenFull = row.whenFull;
  topic.hasOverflowed = row.hasOverflowed;
  for (const { name, parameters, position, time, value, version } of row.pending) {
    const { index, ordinal } = parsePosition(position);
    const id = findEvent(table, name);
    const encoded = [canonicalEncode(parameters), new Uint8Array(codec.encode(value))] as const;
    const stored: StoredEvent = [time.getTime(), version, id, ...encoded, index, ordinal];
    topic.publish(commands.nextEventPosition(), codec.encode(stored));
  }
  return topic;
}

function findEvent(table: ActivatedOperations, name: string): OperationId {
  const event = findDumpedOperation(table, name);
  if (event?.kind === 'sub') return event.id as OperationId;
  throw new DecoraftError(
    'InvalidArgument',
    `${table.name} has no @sub ${name}; deploy it, or remove the row`,
  );
}
