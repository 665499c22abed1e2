/** Finds the data of principals and entities. Changes nothing, and runs no code of the user. */
import { getAccountHolder, type LoggedPrincipal } from '../../../base/index.js';
import {
  checkEntityKey,
  type EntityAddress,
  type ErasureTargets,
  isWorkflow,
  type MachineId,
} from '../../../protocol/index.js';
import { findDeclaredOwner } from '../../replica/timers/attribution.js';
import { parseEventParameters } from '../../replica/events/event-keys.js';
import type { PublishedEvent } from '../../replica/events/topic.js';
import { getFirstName } from '../../replica/machines/machine-versions.js';
import type { Address, Message } from '../../replica/common/delivery.js';
import type { Letter } from '../../replica/messages/message.js';
import { formatCommand } from '../../replica/messages/selection.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import { GARBAGE, toOwner } from '../../store/keys.js';
import { decodeState } from '../../fields/decoder.js';
import { getAccess } from '../access/declaration.js';
import type { EntityStore } from '../../store/entities/entity-store.js';
import type { EntityStores } from '../../store/entities/entity-stores.js';
import { listWriters } from '../../store/entities/meter.js';
import { decodeRecord, type EntityRecord } from '../../store/entities/record.js';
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
  /** Also true for the shared account of a target. */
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
  /** The IDs of the messages, due timers and dead letters that an erasure deletes. */
  readonly letters: readonly number[];
  /** The IDs of those that the targets have sent or caused. Each stays, unless it is in {@link letters}. */
  readonly causedLetters: readonly number[];
  /** The IDs of those whose arguments are the targets' own data. */
  readonly exportedLetters: readonly number[];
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
    hasPrincipal: (id) => ids.has(getAccountHolder(id)),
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
    for (const record of store.scanRecords(machine === after?.machine ? after.key : '')) {
      const { key } = record;
      const isHeld = replica.features.ownership.holds(machine, key);
      const relation = isHeld && findRelation(replica, matcher, { store, ...record });
      if (relation) findings.push({ machine, key, name, relation });
      count += 1;
      bytes += record.bytes.length;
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
  const { header, key, state, store } = entity;
  const { hasEntity, hasPrincipal } = matcher;
  if (hasEntity({ machine: store.machine.id, key })) return 'owned';
  const run = readRun(store, state);
  const journal = run?.journal;
  const parent = journal && getParentAddress(replica, journal);
  const isChild = parent !== undefined && hasEntity(parent);
  const declared = findDeclaredOwner(store.machine.instance, key, header.owner);
  if (isChild && declared === undefined) return 'owned';
  const owner = declared ?? (journal ? journal.principal?.owner : findSoleAuthor(entity, matcher));
  if (owner && hasPrincipal(owner)) return 'owned';
  const ids = [key, ...listHeaderPrincipals(entity), ...listIds(journal?.principal), ...listSenders(run)];
  // Tests every ID, because the matcher of a restore learns its principals here.
  const matches = ids.filter(hasPrincipal);
  return isChild || matches.length > 0 ? 'shared' : undefined;
}

/** Returns the owner of an entity that declares none, if there is no doubt about it. */
function findSoleAuthor(
  { header: { meter }, key, store }: StoredEntity,
  matcher: Matcher,
): string | undefined {
  if (!meter?.isPrivate) return undefined;
  // Members who only read a team leave no trace in its meter, so the operator must confirm other keys.
  const takesAnyKey = matcher.includesCreated === true && getAccess(store.machine.instance) !== undefined;
  return takesAnyKey || key === meter.creator ? meter.creator : undefined;
}

function listIds(principal: LoggedPrincipal | undefined): readonly string[] {
  return [principal?.id, principal?.actor, principal?.owner].filter((id) => id !== undefined);
}

function listHeaderPrincipals({
  header: { endedSessions, meter, owner, timers },
}: EntityRecord): readonly string[] {
  const callers = [...timers, ...endedSessions].flatMap(({ principal }) => listIds(principal));
  return [...(owner ? [owner] : []), ...(meter ? listWriters(meter) : []), ...callers];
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

export function matchesOwner({ hasPrincipal }: Matcher, principal: LoggedPrincipal | undefined): boolean {
  return principal?.owner !== undefined && hasPrincipal(principal.owner);
}

/** Returns a test for each list of letters in {@link Traces}. */
export function createLetterFilters(
  replica: ErasableReplica,
  matcher: Matcher,
): Record<'isCaused' | 'isErased' | 'isExported', (letter: Letter) => boolean> {
  const senders = listStores(replica).map(({ machine: { id } }) => ({
    machine: id,
    prefix: `${getFirstName(replica.machines.activations.of(id)!)}/`,
  }));
  const isFromTarget = ({ sender }: Message): boolean =>
    senders.some(
      ({ machine, prefix }) =>
        sender.startsWith(prefix) && matcher.hasEntity({ machine, key: sender.slice(prefix.length) }),
    );
  // Such as `$resume` and `$advance`, which only drive a run.
  const isOfEngine = (message: Message): boolean => formatCommand(replica, message).includes('.$');
  return {
    // Any other receiver stays, and may depend on its message, such as a deposit or the removal of a member.
    isErased: ({ message }) => matchesAddress(matcher, message) || startsOwnRun(replica, matcher, message),
    isCaused({ id, message }) {
      if (!listIds(message.principal).some(matcher.hasPrincipal) && !isFromTarget(message)) return false;
      return (
        replica.messages.state.deadLetters.has(id) || (message.timer === undefined && !isOfEngine(message))
      );
    },
    isExported({ message }) {
      const { principal } = message;
      // A target may only have passed on the data of another user, also for a backend.
      if (principal?.owner === undefined || isOfEngine(message)) return false;
      return matchesOwner(matcher, principal) || isFromTarget(message);
    },
  };
}

/** Whether a message would create a run that the erasure covers. */
function startsOwnRun(replica: ErasableReplica, matcher: Matcher, message: Message): boolean {
  const { machine, principal, reply } = message;
  const isOwn = matchesOwner(matcher, principal) || (reply !== undefined && matchesAddress(matcher, reply));
  const receiver = isOwn ? findStore(replica, machine)?.machine : undefined;
  if (!receiver || !isWorkflow(receiver.table) || getAccess(receiver.instance) === 'owner') return false;
  return formatCommand(replica, message).endsWith('.start');
}

export function listLetters({ messages }: ReplicaCore): readonly Letter[] {
  const { deadLetters, mailboxes } = messages.state;
  const all = mailboxes.listAll();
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
    listIds(principal).some(matcher.hasPrincipal);
  const hasGarbage = ({ key, machine }: EntityAddress): boolean =>
    tables.listUsed().some(({ id, rows }) => id === machine && rows.get(GARBAGE + toOwner(key)));
  const ownSessions = [...sessions.all()].filter(isCaused);
  const letters = listLetters(replica);
  const filters = createLetterFilters(replica, matcher);
  const select = (test: (letter: Letter) => boolean): readonly number[] =>
    letters.filter(test).map(({ id }) => id);
  return {
    letters: select(filters.isErased),
    causedLetters: select(filters.isCaused),
    exportedLetters: select(filters.isExported),
    sessions: ownSessions.length,
    idempotencyKeys: keys.state.countKeys(matcher.hasPrincipal) + keys.state.findResults(entities).length,
    events: named.all.flatMap((topic) => findEvents(replica, matcher, topic)).length,
    sharedTimers: timers.all().flatMap(({ waiting }) => waiting.filter(isCaused)).length,
    isDeleting: entities.some(hasGarbage) || ownSessions.some(({ id }) => !sessions.get(id)),
  };
}
