/** Finds the data of principals and entities. Changes nothing, and runs no code of the user. */
import { getAccountHolder, type LoggedPrincipal } from '../../toolkit/base/index.js';
import {
  checkEntityKey,
  type EntityAddress,
  type ErasureTargets,
  isWorkflow,
  type MachineId,
} from '../../toolkit/protocol/index.js';
import { findDeclaredOwner } from '../../toolkit/state-machine/timers/attribution.js';
import { parseEventParameters } from '../../toolkit/state-machine/events/event-keys.js';
import type { PublishedEvent } from '../../toolkit/state-machine/events/topic.js';
import { getFirstName } from '../../toolkit/state-machine/machines/machine-versions.js';
import type { Address, Message } from '../../toolkit/state-machine/entry/delivery.js';
import type { Letter } from '../../toolkit/state-machine/messages/message.js';
import { formatCommand } from '../../toolkit/state-machine/messages/selection.js';
import { GARBAGE, toOwner } from '../../toolkit/state-machine/store/keys.js';
import { getAccess } from '../../toolkit/state-machine/features/access/declaration.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import type { EntityStore } from '../../toolkit/state-machine/store/entities/entity-store.js';
import { listHeaderPrincipals, listIds } from '../../toolkit/state-machine/store/entities/principals.js';
import type { EntityRecord } from '../../toolkit/state-machine/store/entities/record.js';
import { NamedSubscriptions, type NamedTopic } from '../export/index.js';

/** A page of a scan delays the commands of its node by a few milliseconds. */
const KEYS_PER_PAGE = 500;
const BYTES_PER_PAGE = 2 ** 20;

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
export function findStore(replica: Replica, machine: MachineId): EntityStore | undefined {
  return replica.machines.activations.of(machine) && replica.entities.stores.get(machine);
}

function listStores(replica: Replica): readonly EntityStore[] {
  return [...replica.entities.stores.keys()].flatMap((machine) => findStore(replica, machine) ?? []);
}

/** Returns the entities that belong to a principal by their key. Destroyed ones may have left traces. */
export function listOwnerAddresses(replica: Replica, principal: string): readonly EntityAddress[] {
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
  replica: Replica,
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
  replica: Replica,
  matcher: Matcher,
  entity: StoredEntity,
): Finding['relation'] | undefined {
  const { header, key, state, store } = entity;
  const { hasEntity, hasPrincipal } = matcher;
  if (hasEntity({ machine: store.machine.id, key })) return 'owned';
  const run = replica.features.runs?.read(store.machine, state);
  const isChild = run?.parent !== undefined && hasEntity(run.parent);
  const declared = findDeclaredOwner(store.machine.instance, key, header.owner);
  if (isChild && declared === undefined) return 'owned';
  const owner = declared ?? (run?.hasStarted ? run.principal?.owner : findSoleAuthor(entity, matcher));
  if (owner && hasPrincipal(owner)) return 'owned';
  const ids = [key, ...listHeaderPrincipals(entity), ...listIds(run?.principal), ...(run?.senders ?? [])];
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

export function matchesAddress({ hasEntity }: Matcher, { key, machine }: Address): boolean {
  return key !== undefined && hasEntity({ machine, key });
}

export function matchesOwner({ hasPrincipal }: Matcher, principal: LoggedPrincipal | undefined): boolean {
  return principal?.owner !== undefined && hasPrincipal(principal.owner);
}

/** Returns a test for each list of letters in {@link Traces}. */
export function createLetterFilters(
  replica: Replica,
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
function startsOwnRun(replica: Replica, matcher: Matcher, message: Message): boolean {
  const { machine, principal, reply } = message;
  const isOwn = matchesOwner(matcher, principal) || (reply !== undefined && matchesAddress(matcher, reply));
  const receiver = isOwn ? findStore(replica, machine)?.machine : undefined;
  if (!receiver || !isWorkflow(receiver.table) || getAccess(receiver.instance) === 'owner') return false;
  return formatCommand(replica, message).endsWith('.start');
}

/** Returns the unread events of the matching entities. */
export function findEvents(replica: Replica, matcher: Matcher, topic: NamedTopic): readonly PublishedEvent[] {
  if (!findStore(replica, topic.machine)) return [];
  return topic.from(0).filter((event) => {
    const [key] = parseEventParameters(replica.get(NamedSubscriptions).getEventKey(topic, event));
    return matcher.hasEntity({ machine: topic.machine, key: String(key) });
  });
}

/** @param entities The entities whose rows and results are checked. */
export function findTraces(
  replica: Replica,
  matcher: Matcher,
  entities: readonly EntityAddress[] = [],
): Traces {
  const { keys, sessions, tables, timers } = replica;
  const isCaused = ({ principal }: Partial<Pick<Message, 'principal'>>): boolean =>
    listIds(principal).some(matcher.hasPrincipal);
  const hasGarbage = ({ key, machine }: EntityAddress): boolean =>
    tables.listUsed().some(({ id, rows }) => id === machine && rows.get(GARBAGE + toOwner(key)));
  const ownSessions = [...sessions.all()].filter(isCaused);
  const letters = replica.messages.listLetters();
  const filters = createLetterFilters(replica, matcher);
  const select = (test: (letter: Letter) => boolean): readonly number[] =>
    letters.filter(test).map(({ id }) => id);
  return {
    letters: select(filters.isErased),
    causedLetters: select(filters.isCaused),
    exportedLetters: select(filters.isExported),
    sessions: ownSessions.length,
    idempotencyKeys: keys.state.countKeys(matcher.hasPrincipal) + keys.state.findResults(entities).length,
    events:
      replica.find(NamedSubscriptions)?.all.flatMap((topic) => findEvents(replica, matcher, topic)).length ??
      0,
    sharedTimers: timers.all().flatMap(({ waiting }) => waiting.filter(isCaused)).length,
    isDeleting: entities.some(hasGarbage) || ownSessions.some(({ id }) => !sessions.get(id)),
  };
}
