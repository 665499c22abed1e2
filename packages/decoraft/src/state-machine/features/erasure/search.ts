/** Finds the data of principals and entities. Changes nothing, and runs no code of the user. */
import {
  checkEntityKey,
  type EntityAddress,
  type ErasureTargets,
  isWorkflow,
  type MachineId,
} from '../../../protocol/index.js';
import { parseEventParameters } from '../../replica/events/event-keys.js';
import type { PublishedEvent } from '../../replica/events/topic.js';
import { getFirstName } from '../../replica/machines/machine-versions.js';
import type { Address, Message } from '../../replica/messages/delivery.js';
import type { Letter } from '../../replica/messages/message.js';
import { formatCommand } from '../../replica/messages/selection.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import { GARBAGE, toOwner } from '../../replica/tables/layout.js';
import { decodeState } from '../../state/decoder.js';
import { getAccess } from '../access/declaration.js';
import type { EntityStore } from '../entities/entity-store.js';
import type { EntityStores } from '../entities/feature.js';
import { listWriters } from '../entities/meter.js';
import { decodeRecord, type EntityRecord } from '../entities/record.js';
import type { KeyedCommands } from '../keys/keyed-commands.js';
import type { NamedSubscriptions } from '../named/named-subscriptions.js';
import type { NamedTopic } from '../named/named-topic.js';
import type { MachineMeters } from '../space/machine-meters.js';
import type { Journal } from '../workflows/journal.js';
import type { RunRecord } from '../workflows/run.js';
import { listSenders } from './senders.js';

/** A page of a scan delays the commands of its node by a few milliseconds. */
const KEYS_PER_PAGE = 500;
const BYTES_PER_PAGE = 2 ** 20;

export interface ErasableReplica extends ReplicaCore {
  readonly entities: EntityStores;
  readonly keys: KeyedCommands;
  readonly meters: MachineMeters;
  readonly named: NamedSubscriptions;
}

/** Tests instead of lists, because a restore only has the hashes of its targets. */
export interface Matcher {
  readonly hasPrincipal: (id: string) => boolean;
  readonly hasEntity: (address: EntityAddress) => boolean;
  /** See `DataSubject`. A restore needs none of this rule, because each erased entity has its fingerprint. */
  readonly includesCreated?: boolean;
}

export interface Finding extends EntityAddress {
  /** The registered name of the machine. */
  readonly name: string;
  /** A `shared` entity has some data of the principal, but does not belong to it. */
  readonly relation: 'owned' | 'shared';
}

export interface ScanPage {
  readonly findings: readonly Finding[];
  /** The last visited entity; `undefined` at the end. */
  readonly next: EntityAddress | undefined;
}

/** The data outside of the records of entities, in one part of a group. */
export interface Traces {
  /** The IDs of messages, due timers and dead letters. */
  readonly letters: readonly number[];
  readonly sessions: number;
  readonly idempotencyKeys: number;
  /** Unread events in named subscriptions. */
  readonly events: number;
  /** The timers that the principals have caused in single machines. These stay. */
  readonly sharedTimers: number;
  /** Whether rows or ended sessions still wait for the background work that deletes them. */
  readonly isDeleting: boolean;
}

export function createMatcher({ entities, principals }: Omit<ErasureTargets, 'shared'>): Matcher {
  const ids = new Set(principals);
  const addresses = new Set(entities.map(({ key, machine }) => `${machine}/${key}`));
  return {
    hasPrincipal: (id) => ids.has(id),
    hasEntity: ({ key, machine }) => addresses.has(`${machine}/${key}`),
  };
}

/** Leaves out the machines that are not activated, because only some replicas may have those. */
export function findStore(replica: ErasableReplica, machine: MachineId): EntityStore | undefined {
  return replica.machines.activations.of(machine) && replica.entities.stores.get(machine);
}

function listStores(replica: ErasableReplica): readonly EntityStore[] {
  return [...replica.entities.stores.keys()].flatMap((machine) => findStore(replica, machine) ?? []);
}

/** Returns the entities that belong to a principal by their key. Destroyed ones may have left traces. */
export function listOwnerAddresses(replica: ErasableReplica, principal: string): readonly EntityAddress[] {
  try {
    checkEntityKey('', principal);
  } catch {
    return [];
  }
  const stores = listStores(replica).filter(({ machine }) => getAccess(machine.instance) === 'owner');
  return stores.map(({ machine }) => ({ machine: machine.id, key: principal }));
}

/** Visits the next entities, in the order of their machines and keys. Also finds the children of matching runs. */
export function scanEntities(
  replica: ErasableReplica,
  matcher: Matcher,
  after: EntityAddress | undefined,
  isRunsOnly = false,
): ScanPage {
  const findings: Finding[] = [];
  let count = 0;
  let bytes = 0;
  for (const store of listStores(replica)) {
    const { id: machine, name, table } = store.machine;
    if ((after && machine < after.machine) || (isRunsOnly && !isWorkflow(table))) continue;
    for (const key of store.listStored(machine === after?.machine ? after.key : '', KEYS_PER_PAGE)) {
      const record = replica.features.ownership.holds(key) ? store.readRecord(key) : undefined;
      const relation = record && findRelation(replica, matcher, { store, key, ...decodeRecord(record) });
      if (relation) findings.push({ machine, key, name, relation });
      count += 1;
      bytes += record?.length ?? 0;
      if (count === KEYS_PER_PAGE || bytes >= BYTES_PER_PAGE) return { findings, next: { machine, key } };
    }
  }
  return { findings, next: undefined };
}

interface StoredEntity extends EntityRecord {
  readonly store: EntityStore;
  readonly key: string;
}

function findRelation(
  replica: ErasableReplica,
  matcher: Matcher,
  entity: StoredEntity,
): Finding['relation'] | undefined {
  const run = readRun(entity.store, entity.state);
  if (isOwned(replica, matcher, entity, run?.journal)) return 'owned';
  // Tests every ID, because the matcher of a restore learns its principals here.
  const matches = [entity.key, ...listHeaderPrincipals(entity), ...listSenders(run)].filter(
    matcher.hasPrincipal,
  );
  return matches.length > 0 ? 'shared' : undefined;
}

function isOwned(
  replica: ErasableReplica,
  matcher: Matcher,
  entity: StoredEntity,
  journal: Journal | undefined,
): boolean {
  const { header, key, store } = entity;
  const { hasEntity, hasPrincipal } = matcher;
  if (hasEntity({ machine: store.machine.id, key })) return true;
  const access = getAccess(store.machine.instance);
  if (access === 'owner' && hasPrincipal(key)) return true;
  if (journal) {
    const parent = getParentAddress(replica, journal);
    if (parent && hasEntity(parent)) return true;
    return journal.principal !== undefined && hasPrincipal(journal.principal.id);
  }
  // The first message to the wallet of another user, or to the stock of a product, also creates an entity.
  if (access === 'owner' || (access === undefined && !hasPrincipal(key))) return false;
  // Members who only read a team, or change it without adding bytes, leave no trace in its meter.
  if (!matcher.includesCreated && !hasPrincipal(key)) return false;
  const { meter } = header;
  if (!meter || !hasPrincipal(meter.creator)) return false;
  return listWriters(meter).every((user) => user === meter.creator);
}

function listHeaderPrincipals({ header: { endedSessions, meter, timers } }: EntityRecord): readonly string[] {
  const callers = [...timers, ...endedSessions].flatMap(({ principal }) => principal?.id ?? []);
  return meter ? [...listWriters(meter), ...callers] : callers;
}

/** Returns the IDs of the principals that the record of an entity names outside of its fields. */
export function listPrincipals(record: Uint8Array): readonly string[] {
  return listHeaderPrincipals(decodeRecord(record));
}

/** Returns `undefined` unless the state is that of a run which has started. */
export function readJournal(store: EntityStore, state: Uint8Array): Journal | undefined {
  return readRun(store, state)?.journal;
}

function readRun(store: EntityStore, state: Uint8Array): RunRecord | undefined {
  if (!isWorkflow(store.machine.table)) return undefined;
  return (decodeState(state) as { readonly $run?: RunRecord }).$run;
}

export function getParentAddress({ machines }: ReplicaCore, { parent }: Journal): EntityAddress | undefined {
  if (!parent) return undefined;
  const { activations } = machines;
  // The workflow may have been renamed since.
  const found = activations.all.find(
    ({ machine, name }) =>
      name === parent.machine || activations.of(machine)?.names?.includes(parent.machine),
  );
  return found && { machine: found.machine, key: parent.id };
}

export function matchesAddress({ hasEntity }: Matcher, { key, machine }: Address): boolean {
  return key !== undefined && hasEntity({ machine, key });
}

/** Returns the test for the messages to or from a matching entity, or on behalf of a matching principal. */
export function createLetterFilter(replica: ErasableReplica, matcher: Matcher): (letter: Letter) => boolean {
  const senders = listStores(replica).map(({ machine: { id } }) => ({
    machine: id,
    prefix: `${getFirstName(replica.machines.activations.of(id)!)}/`,
  }));
  const isFromTarget = ({ principal, sender }: Message): boolean =>
    (principal !== undefined && matcher.hasPrincipal(principal.id)) ||
    senders.some(
      ({ machine, prefix }) =>
        sender.startsWith(prefix) && matcher.hasEntity({ machine, key: sender.slice(prefix.length) }),
    );
  return ({ id, message }) => {
    if (matchesAddress(matcher, message)) return true;
    if (!isFromTarget(message)) return false;
    if (replica.messages.state.deadLetters.has(id)) return true;
    // The receiver stays. It needs its timers, and a run would wait forever without `$resume` or `$advance`.
    return message.timer === undefined && !formatCommand(replica, message).includes('.$');
  };
}

export function listLetters({ messages }: ReplicaCore): readonly Letter[] {
  const { deadLetters, mailboxes } = messages.state;
  const all = [...mailboxes.ready.toArray(), ...mailboxes.listStopped()];
  return [...all.flatMap(({ letters }) => letters.toArray()), ...deadLetters.values()];
}

/** Returns the unread events of the matching entities. */
export function findEvents(
  replica: ErasableReplica,
  matcher: Matcher,
  topic: NamedTopic,
): readonly PublishedEvent[] {
  if (!findStore(replica, topic.machine)) return [];
  return topic.from(0).filter((event) => {
    const [key] = parseEventParameters(replica.named.getEventKey(topic, event));
    return matcher.hasEntity({ machine: topic.machine, key: String(key) });
  });
}

/** @param entities The entities whose rows and results are checked. */
export function findTraces(
  replica: ErasableReplica,
  matcher: Matcher,
  entities: readonly EntityAddress[] = [],
): Traces {
  const { keys, named, sessions, tables, timers } = replica;
  const isCaused = ({ principal }: Partial<Pick<Message, 'principal'>>): boolean =>
    principal !== undefined && matcher.hasPrincipal(principal.id);
  const hasGarbage = ({ key, machine }: EntityAddress): boolean =>
    tables.listUsed().some(({ id, rows }) => id === machine && rows.get(GARBAGE + toOwner(key)));
  const ownSessions = [...sessions.all()].filter(isCaused);
  const letters = listLetters(replica).filter(createLetterFilter(replica, matcher));
  return {
    letters: letters.map(({ id }) => id),
    sessions: ownSessions.length,
    idempotencyKeys: keys.state.countKeys(matcher.hasPrincipal) + keys.state.findResults(entities).length,
    events: named.all.flatMap((topic) => findEvents(replica, matcher, topic)).length,
    sharedTimers: timers.all().flatMap(({ waiting }) => waiting.filter(isCaused)).length,
    isDeleting: entities.some(hasGarbage) || ownSessions.some(({ id }) => !sessions.get(id)),
  };
}
