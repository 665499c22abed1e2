/**
 * Leads an erasure through all groups and their parts. The cluster keeps no progress: after an interruption,
 * a new search finds what is left.
 *
 * The cluster serves on meanwhile, so a message in flight or a split can move data past a search. An erasure
 * therefore repeats three steps until a search finds nothing: erase, wait for the queues between the parts,
 * and search again.
 */
import { type Clock, DecoraftError, systemClock } from '../../toolkit/base/index.js';
import type { ServiceTarget } from '../../toolkit/client/index.js';
import {
  DEFAULT_GROUP,
  type EntityAddress,
  type FailedCleanup,
  getRootGroup,
  inGroup,
  MAX_ERASED_ENTITIES,
} from '../../toolkit/protocol/index.js';
import { ERASURE_SERVICE } from './client.js';
import { checkErasedPrincipal, type EraseRequest, type EraseResult, type Search } from './erasure.service.js';
import type { ExportOptions } from './export.js';
import { ErasureServiceClient } from './generated/erasure-service.client.js';
import { getErasureFingerprint } from './memory.js';
import type { DataLocation, DataReport, DataSubject, ErasureReport, ExportedData } from './report.js';
import type { Finding } from './search.js';

const MAX_ROUNDS = 5;
const POLL_MS = 50;

const NO_TARGETS = { entities: [], shared: [], keepsParents: false, timeMs: undefined };

const ALWAYS_UNKNOWN = [
  'Values that your code has copied into other entities or runs, such as a name in the inbox of another user.',
  'Copies outside of the cluster: services that runs have called, the Files service, process logs and traces.',
  'Results of `decoraft backup create` and `decoraft dump`, repair plans, and the disks of nodes that are stopped or removed.',
];

/** The result of one search through a group and its parts. */
interface Survey {
  readonly group: string;
  /** The entities to erase, also absent ones, by {@link toId}. Child runs follow their parents. */
  readonly targets: Map<string, EntityAddress>;
  readonly findings: Map<string, Finding & { readonly part: string }>;
  /** The IDs of letters, by part. */
  readonly exportedLetters: Map<string, Set<number>>;
  messages: number;
  sharedMessages: number;
  events: number;
  sessions: number;
  idempotencyKeys: number;
  sharedTimers: number;
}

/** A `ClusterAdmin`. An entity is searched in its group, and a principal in all groups. */
export interface ErasureTarget extends ServiceTarget {
  readonly group: string;
  /** The limit of each step. */
  readonly timeoutMs: number;
}

/**
 * Finds, exports or erases the data of one principal or entity. The caller must be an administrator or a backend.
 *
 * All methods reject with `NotFound` for an unknown machine, with `PermissionDenied`, and with `Unavailable` if a group
 * has no leader.
 */
export class Eraser {
  readonly #options: Pick<ErasureTarget, 'group' | 'timeoutMs'> & { readonly clock: Clock };
  readonly #service: ErasureServiceClient;
  readonly #subject: DataSubject;
  readonly #principals: readonly string[];
  readonly #failedCleanups: FailedCleanup[] = [];

  /** @throws DecoraftError `InvalidArgument` */
  constructor(admin: ErasureTarget, subject: DataSubject, clock: Clock = systemClock) {
    const names = Object.keys(Object(subject)).toSorted().join(', ');
    if (!['principal', 'includesCreated, principal', 'key, machine'].includes(names))
      throw new DecoraftError('InvalidArgument', `pass { principal } or { machine, key }, got { ${names} }`);
    this.#options = { clock, group: admin.group, timeoutMs: admin.timeoutMs };
    this.#service = new ErasureServiceClient(admin, ERASURE_SERVICE);
    this.#subject = subject;
    this.#principals = 'principal' in subject ? [subject.principal] : [];
    this.#principals.forEach(checkErasedPrincipal);
  }

  /** Lists what {@link erase} would remove, and changes nothing. The search for a principal reads every entity once. */
  async find(): Promise<DataReport> {
    return this.#report(await this.#searchAll());
  }

  /**
   * Yields the entities, runs, rows and messages of {@link find}, each as it is when it is read. Each `Secret` appears
   * as `[secret]`, unless you pass `revealsSecrets`. Throws `Moved` if a split overtakes it; start again then.
   */
  async *export({
    revealsSecrets,
  }: { readonly revealsSecrets?: boolean } = {}): AsyncGenerator<ExportedData> {
    const options = { revealsSecrets: revealsSecrets === true };
    for (const { exportedLetters, findings, group } of await this.#searchAll()) {
      for (const finding of findings.values())
        if (finding.relation === 'owned') yield* this.#exportEntity(finding.part, finding, options);
      for (const [part, ids] of exportedLetters) {
        for (const id of ids) {
          const json = await this.#in(part).exportLetter({ ...options, id });
          if (json) yield { kind: 'message', group, data: JSON.parse(json) };
        }
      }
    }
  }

  /**
   * Erases an entity, a run with its children, or all that a principal owns. This cannot be undone: a restore from the
   * continuous backup erases the data again. Runs end without their undos. Resolves when a further search has found
   * nothing. Safe to repeat.
   *
   * @throws DecoraftError `Unavailable` if the erasure is incomplete, for example because the user still writes; errors
   *   of the backup's store.
   */
  async erase(): Promise<ErasureReport> {
    const surveys = await this.#searchAll();
    let nodeAgeMs = 0;
    let backupAgeMs: number | undefined;
    for (const survey of surveys) {
      const ages = await this.#eraseGroup(survey);
      nodeAgeMs = Math.max(nodeAgeMs, ages.nodeAgeMs);
      if (ages.backupAgeMs !== undefined) backupAgeMs = Math.max(backupAgeMs ?? 0, ages.backupAgeMs);
    }
    // Last, because no search finds these entities afterwards, and a repeated erasure must still report them.
    for (const survey of surveys) {
      for (const shared of toBatches(listFindings(survey, 'shared')))
        await this.#eraseInParts(survey.group, { ...NO_TARGETS, principals: this.#principals, shared });
    }
    const [subject] = [...this.#principals, ...surveys[0]!.targets.values()];
    const nowMs = Math.ceil(this.#options.clock.now());
    return {
      ...(await this.#report(surveys)),
      fingerprint: getErasureFingerprint(subject!),
      failedCleanups: this.#failedCleanups,
      goneFromNodesMs: nowMs + nodeAgeMs,
      goneFromBackupMs: backupAgeMs === undefined ? undefined : nowMs + backupAgeMs,
    };
  }

  // Searching

  async #searchAll(): Promise<readonly Survey[]> {
    const first = 'principal' in this.#subject ? DEFAULT_GROUP : getRootGroup(this.#options.group);
    const others = (await this.#listGroups()).flatMap(({ isDeclared, name }) => (isDeclared ? name : []));
    const surveys: Survey[] = [];
    for (const group of new Set([first, ...others])) surveys.push(await this.#search(group, new Map()));
    return surveys;
  }

  async #listGroups(): ReturnType<ErasureServiceClient['listGroups']> {
    return 'principal' in this.#subject ? this.#in(DEFAULT_GROUP).listGroups() : [];
  }

  /** Reads the children of a part after its visit, so that it includes those of a split during that visit. */
  async *#walk(part: string): AsyncGenerator<string> {
    yield part;
    const description = await this.#in(part).describe();
    for (const child of description.children) yield* this.#walk(child);
  }

  /** @param targets The targets of earlier searches. Receives the new ones. */
  async #search(group: string, targets: Survey['targets']): Promise<Survey> {
    const counts = {
      messages: 0,
      sharedMessages: 0,
      events: 0,
      sessions: 0,
      idempotencyKeys: 0,
      sharedTimers: 0,
    };
    const survey: Survey = { group, targets, findings: new Map(), exportedLetters: new Map(), ...counts };
    const subject = this.#subject;
    if ('principal' in subject) {
      for (const address of await this.#in(group).listOwnerAddresses(subject.principal))
        targets.set(toId(address), address);
      await this.#scan(survey, []);
    } else {
      await this.#searchEntity(survey, subject.machine, subject.key);
    }
    for await (const part of this.#walk(group)) await this.#searchTraces(survey, part);
    return survey;
  }

  async #searchEntity(survey: Survey, name: string, key: string): Promise<void> {
    const { findings, group, targets } = survey;
    let mayHaveChildren = false;
    for await (const part of this.#walk(group)) {
      const { exists, isDerived, isRun, machine } = await this.#in(part).findEntity(name, key);
      if (isDerived)
        throw new DecoraftError(
          'InvalidArgument',
          `${name}/${key} is a copy, which follows its original; erase the original or its user instead`,
        );
      const address = { machine, key };
      targets.set(toId(address), address);
      if (exists) findings.set(toId(address), { ...address, name, part, relation: 'owned' });
      mayHaveChildren = isRun;
    }
    // Children name their parent, whose own journal forgets them at `continueAsNew`. Each scan finds a generation.
    let scannedCount = 0;
    while (mayHaveChildren) {
      const parents = [...targets.values()].slice(scannedCount);
      scannedCount = targets.size;
      await this.#scan(survey, parents);
      mayHaveChildren = targets.size > scannedCount;
    }
  }

  async #exists(group: string, { key, name }: Finding): Promise<boolean> {
    for await (const part of this.#walk(group))
      if ((await this.#in(part).findEntity(name, key)).exists) return true;
    return false;
  }

  async #scan({ findings, group, targets }: Survey, entities: readonly EntityAddress[]): Promise<void> {
    const includesCreated = 'principal' in this.#subject && this.#subject.includesCreated === true;
    const search = { principals: this.#principals, entities, includesCreated };
    for await (const part of this.#walk(group)) {
      let after: EntityAddress | undefined;
      do {
        const page = await this.#in(part).scan({ ...search, after });
        for (const finding of page.findings) {
          findings.set(toId(finding), { ...finding, part });
          if (finding.relation === 'owned') targets.set(toId(finding), finding);
        }
        after = page.next;
      } while (after);
    }
  }

  async #searchTraces(survey: Survey, part: string): Promise<void> {
    const erased = new Set<number>();
    const caused = new Set<number>();
    const exported = new Set<number>();
    for (const search of this.#listSearches(survey)) {
      const traces = await this.#in(part).findTraces(search);
      for (const id of traces.letters) erased.add(id);
      for (const id of traces.causedLetters) caused.add(id);
      for (const id of traces.exportedLetters) exported.add(id);
      survey.events += traces.events;
      survey.idempotencyKeys += traces.idempotencyKeys;
      survey.sharedTimers += traces.sharedTimers;
      // Every part has a copy of each session.
      survey.sessions = Math.max(survey.sessions, traces.sessions);
    }
    survey.messages += erased.size;
    survey.sharedMessages += [...caused].filter((id) => !erased.has(id)).length;
    survey.exportedLetters.set(part, exported);
  }

  #listSearches({ targets }: Survey): readonly Search[] {
    const ofEntities = toBatches([...targets.values()]).map((entities) => ({ principals: [], entities }));
    return [...this.#principals.map((id) => ({ principals: [id], entities: [] })), ...ofEntities];
  }

  async *#exportEntity(part: string, finding: Finding, options: ExportOptions): AsyncGenerator<ExportedData> {
    const entity = await this.#in(part).exportEntity({ ...finding, ...options });
    if (!entity) return;
    const location = toLocation(getRootGroup(part), finding);
    yield { kind: 'entity', ...location, data: JSON.parse(entity.json) };
    for (const table of entity.tables) {
      let after: string | undefined;
      do {
        const page = await this.#in(part).exportRows({ ...finding, ...options }, table, after);
        for (const data of JSON.parse(page.json) as unknown[])
          yield { kind: 'row', ...location, table, data };
        after = page.next;
      } while (after !== undefined);
    }
  }

  // Erasing

  /** Adds the entities that later searches find to `first`. */
  async #eraseGroup(first: Survey): Promise<EraseResult> {
    let survey = first;
    const cleaned = new Set<string>();
    for (let round = 1; round <= MAX_ROUNDS; round++) {
      const result = await this.#eraseFound(survey, cleaned);
      for (const finding of listFindings(survey, 'owned')) cleaned.add(toId(finding));
      await this.#settle(survey);
      survey = await this.#search(first.group, first.targets);
      // The message of a cleanup may have destroyed a shared entity.
      for (const finding of listFindings(first, 'shared'))
        if (!survey.findings.has(toId(finding)) && !(await this.#exists(first.group, finding)))
          first.findings.delete(toId(finding));
      for (const [id, finding] of survey.findings) first.findings.set(id, finding);
      first.sharedMessages = survey.sharedMessages;
      if (isErased(survey)) return result;
    }
    const problem = `new data still arrives in group ${first.group} after ${MAX_ROUNDS} rounds of erasing`;
    throw new DecoraftError(
      'Unavailable',
      `${problem}; revoke the token or stop the writer, and erase again`,
    );
  }

  /**
   * @param cleaned The entities of earlier rounds. A response to the message of a cleanup creates its entity
   *   again, so further cleanups would never end.
   */
  async #eraseFound(survey: Survey, cleaned: ReadonlySet<string>): Promise<EraseResult> {
    const principals = this.#principals;
    const targets = [...survey.targets.values()];
    // An entity or run that is the subject comes last, and all children precede their parents. Otherwise an
    // interruption would leave runs that no search can reach.
    const subject = principals.length === 0 ? targets.splice(0, 1) : [];
    const isCleaned = (address: EntityAddress): boolean => cleaned.has(toId(address));
    for (const skipsCleanup of [false, true]) {
      const selected = targets.filter((address) => isCleaned(address) === skipsCleanup);
      for (const entities of toBatches(selected.toReversed()))
        await this.#eraseInParts(survey.group, { ...NO_TARGETS, principals, entities, skipsCleanup });
    }
    return this.#eraseInParts(survey.group, {
      ...NO_TARGETS,
      principals,
      entities: subject,
      keepsParents: true,
      skipsCleanup: subject.some(isCleaned),
    });
  }

  /** Every part receives every target, because it may have messages or events of an entity in another. */
  async #eraseInParts(group: string, request: EraseRequest): Promise<EraseResult> {
    const result = await this.#in(group).erase(request);
    for await (const part of this.#walk(group)) {
      const { failedCleanups } =
        part === group ? result : await this.#in(part).erase({ ...request, timeMs: result.timeMs });
      for (const failure of failedCleanups) this.#failedCleanups.push({ group, ...failure });
    }
    return result;
  }

  /** Waits until no copy is left where a search cannot see it. */
  async #settle(survey: Survey): Promise<void> {
    const parts: string[] = [];
    for await (const part of this.#walk(survey.group)) {
      parts.push(part);
      await this.#waitFor(`the split of ${part}`, async () => !(await this.#in(part).describe()).isSplitting);
      for (const search of this.#listSearches(survey)) {
        const isDeleted = async (): Promise<boolean> => !(await this.#in(part).findTraces(search)).isDeleting;
        await this.#waitFor(`the deletion of rows and sessions in ${part}`, isDeleted);
      }
    }
    // An item first travels towards the root, and then away from it.
    for (const part of [...parts.toReversed(), ...parts]) {
      const { lastQueued } = await this.#in(part).describe();
      const isDelivered = async (): Promise<boolean> =>
        (await this.#in(part).describe()).firstQueued > lastQueued;
      await this.#waitFor(`the messages and events that ${part} sends to other parts`, isDelivered);
    }
  }

  async #waitFor(what: string, isDone: () => Promise<boolean>): Promise<void> {
    const { clock, timeoutMs } = this.#options;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    while (!(await isDone())) {
      if (clock.monotonicMs() >= deadlineMs) {
        const problem = `the erasure is incomplete: it has waited ${timeoutMs} ms for ${what}`;
        throw new DecoraftError('Unavailable', `${problem}; check \`decoraft status\`, and erase again`);
      }
      await new Promise<void>((resolve) => clock.after(POLL_MS, resolve));
    }
  }

  // Reporting

  async #report(surveys: readonly Survey[]): Promise<DataReport> {
    const sum = (count: (survey: Survey) => number): number =>
      surveys.reduce((total, survey) => total + count(survey), 0);
    const list = (relation: Finding['relation']): readonly DataLocation[] =>
      surveys.flatMap((survey) => listFindings(survey, relation).map((one) => toLocation(survey.group, one)));
    return {
      entities: list('owned'),
      messages: sum(({ messages }) => messages),
      sharedMessages: sum(({ sharedMessages }) => sharedMessages),
      events: sum(({ events }) => events),
      sessions: sum(({ sessions }) => sessions),
      idempotencyKeys: sum(({ idempotencyKeys }) => idempotencyKeys),
      shared: list('shared'),
      unknown: await this.#listUnknown(surveys),
    };
  }

  async #listUnknown(surveys: readonly Survey[]): Promise<readonly string[]> {
    const lines: string[] = [];
    for (const { group, sharedTimers } of surveys) {
      const { namedSubscriptions, otherHistories, singleMachines } = await this.#in(group).describe();
      if (singleMachines.length > 0)
        lines.push(`The single machines of group ${group}: ${singleMachines.join(', ')}.`);
      if (sharedTimers > 0)
        lines.push(
          `${sharedTimers} timer(s) that the principal has caused in the single machines of ${group}.`,
        );
      for (const url of otherHistories) lines.push(`The backup of another cluster in ${url}.`);
      if (namedSubscriptions.length > 0)
        lines.push(`The consumers of the subscriptions of group ${group}: ${namedSubscriptions.join(', ')}.`);
    }
    for (const { isDeclared, name } of await this.#listGroups())
      if (!isDeclared) lines.push(`The whole group ${name}, which the option groups no longer declares.`);
    if ('principal' in this.#subject)
      lines.push(
        'Entities and runs that a backend has created for the user without declaring the owner. Erase those by their keys.',
        'Shared entities that the user has changed without making them larger, such as a balance. The list may lack those.',
      );
    return [...lines, ...ALWAYS_UNKNOWN];
  }

  #in(part: string): ErasureServiceClient {
    return this.#service.with(inGroup(part));
  }
}

const toId = ({ key, machine }: EntityAddress): string => `${machine}/${key}`;

const toLocation = (group: string, { key, name }: Finding): DataLocation => ({ group, machine: name, key });

function listFindings({ findings }: Survey, relation: Finding['relation']): readonly Finding[] {
  return [...findings.values()].filter((finding) => finding.relation === relation);
}

function isErased(survey: Survey): boolean {
  const { events, idempotencyKeys, messages, sessions } = survey;
  return listFindings(survey, 'owned').length + messages + events + idempotencyKeys + sessions === 0;
}

function toBatches<Item>(items: readonly Item[]): readonly (readonly Item[])[] {
  const batches: Item[][] = [];
  for (let at = 0; at < items.length; at += MAX_ERASED_ENTITIES)
    batches.push(items.slice(at, at + MAX_ERASED_ENTITIES));
  return batches;
}
