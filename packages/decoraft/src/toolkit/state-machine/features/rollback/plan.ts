/**
 * # Rollbacks
 *
 * A rollback is an ordinary switch of an application, to an earlier release. Every build carries the code of its earlier
 * releases, so no deployment is needed, and no stored entity is touched.
 *
 * 1. `ReleaseHistory` names the last releases that the group has run.
 * 2. This file takes the definitions from the chosen release, and adds a `Rollback` mark to each. The mark keeps the
 *    group from switching to the bad release again, and protects the values of the fields that only that release has.
 *    A class that the chosen release lacks is *left over*: only its own code can hold its data, but it takes no new work.
 * 3. The leader logs the switch, and the parts of a split group copy it: see `host/duties/rollbacks.ts`.
 * 4. Each member takes a snapshot. The previous build can then start, because it has no bad entries to replay.
 *
 * Here, a staged release counts as the active one. Rolling it back thus cancels it.
 */
import { DecoraftError } from '../../../base/index.js';
import {
  findCallDifferences,
  findChangedParts,
  findFieldChanges,
  INDEX_PART,
  isTableIndexPart,
  isWorkflow,
  type MachineDefinition,
  type Rollback,
  type RollbackRequest,
  type RollbackStep,
  SEMANTICS_MACHINE,
} from '../../../protocol/index.js';
import { getDefinition } from '../../machines/definition.js';
import {
  type ActivatedOperations,
  listFields,
  markRollback,
  toActivatedOperations,
  toDefinition,
} from '../../machines/machine-versions.js';
import { type DeployedRelease, toDeployedRelease } from '../../machines/release-history.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import { getMainTable } from '../../machines/staged-releases.js';

export interface PlannedSwitch {
  readonly step: RollbackStep;
  /** Empty if the step is refused, or has nothing left to do. */
  readonly definitions: readonly MachineDefinition[];
}

interface RunningApplication {
  readonly name: string;
  readonly tables: readonly ActivatedOperations[];
  readonly active: DeployedRelease;
  /** The oldest first. Includes the active release, and those that are rolled back. */
  readonly releases: readonly DeployedRelease[];
  /** 0 if the group has had no deployment of it. */
  readonly deployedAtMs: number;
  /** Whether its newest release was rolled back while it was staged. */
  readonly isCancelled: boolean;
  readonly isBuiltIn: boolean;
}

/**
 * Returns one switch for each selected application. Changes nothing.
 *
 * @throws DecoraftError `InvalidArgument` if a number could mean several applications; `NotFound` if no machine of the
 *   group has an earlier release with that number.
 */
export function planRollback(replica: ReplicaCore, request: RollbackRequest): readonly PlannedSwitch[] {
  const all = Array.from(replica.machines.activations.byApplication.values())
    .filter(([{ activated, code }]) => code && activated.machine !== SEMANTICS_MACHINE)
    .map((tables) => describeApplication(replica, tables));
  return selectApplications(all, request).map((application) =>
    planSwitch(replica, application, findTarget(replica, application, request.to)),
  );
}

function describeApplication(
  { machines, upgrades }: ReplicaCore,
  tables: readonly ActivatedOperations[],
): RunningApplication {
  const { application: name } = tables[0]!;
  const staged = machines.staged.find(name);
  const { activated } = staged ? getMainTable(staged) : tables[0]!;
  const running = toDeployedRelease(tables);
  const active = staged
    ? toDeployedRelease([getMainTable(staged), ...staged.machines.map(({ table }) => table)], staged.timeMs)
    : running;
  const deployed = upgrades.history.list(name);
  // These must stay withdrawn if the staged release is cancelled.
  const skipped = (tables[0]!.activated.rollback?.withdrawn ?? [])
    .filter(({ release }) => release < active.release)
    .map((code) => deployed.find(({ release }) => release === code.release) ?? { ...running, ...code });
  const history =
    active.release > (deployed.at(-1) ?? running).release
      ? [...deployed.filter(({ release }) => release < running.release), running, ...skipped, active]
      : deployed;
  const withdrawn = (activated.rollback?.withdrawn ?? []).map(
    (code) => history.find(({ release }) => release === code.release) ?? { ...active, ...code },
  );
  const earlier = history.filter((each) => each.release !== active.release && !withdrawn.includes(each));
  const { isBuiltIn = false } = getDefinition(machines.find(activated.machine)!.newest.instance.constructor);
  const deployedAtMs = history.at(-1)?.timeMs ?? 0;
  const isCancelled = withdrawn.some(({ release }) => release > (history.at(-1) ?? running).release);
  return {
    name,
    tables,
    active,
    releases: [...earlier, active, ...withdrawn],
    deployedAtMs,
    isCancelled,
    isBuiltIn,
  };
}

function selectApplications(
  all: readonly RunningApplication[],
  { application, to }: RollbackRequest,
): readonly RunningApplication[] {
  if (application !== undefined) return all.filter(({ name }) => name === application);
  if (to === 'newest') return all.filter(({ active, releases }) => active !== releases.at(-1));
  if (to === undefined) {
    const cancelled = all.filter(({ isCancelled }) => isCancelled);
    if (cancelled.length > 0) {
      assertNoLaterDeployment(all, cancelled);
      return cancelled;
    }
    const lastMs = Math.max(...all.map(({ deployedAtMs }) => deployedAtMs));
    return all.filter(({ deployedAtMs, releases }) => releases.length > 1 && deployedAtMs === lastMs);
  }
  const own = all.filter(({ isBuiltIn }) => !isBuiltIn);
  if (own.length <= 1) return own;
  const names = own.map(({ name }) => name).join(', ');
  throw new DecoraftError(
    'InvalidArgument',
    `each of ${names} counts its own releases; name the application`,
  );
}

/** The history has no time for a cancelled release, so another application may have had the last deployment. */
function assertNoLaterDeployment(
  all: readonly RunningApplication[],
  cancelled: readonly RunningApplication[],
): void {
  const knownMs = Math.max(...cancelled.map(({ deployedAtMs }) => deployedAtMs));
  const other = all.find(
    ({ active, deployedAtMs, isBuiltIn, releases }) =>
      !isBuiltIn && deployedAtMs > knownMs && active === releases.at(-1),
  );
  if (!other) return;
  const problem = `a release of ${cancelled[0]!.name} is cancelled, and ${other.name} may have been deployed since`;
  throw new DecoraftError('InvalidArgument', `${problem}; name the application`);
}

function findTarget(
  { machines }: ReplicaCore,
  application: RunningApplication,
  to: RollbackRequest['to'],
): DeployedRelease {
  const { active, name, releases, tables } = application;
  if (to === 'newest') return releases.at(-1)!;
  // The release before a staged one may be one that was rolled back.
  if (to === undefined && active.release > tables[0]!.release) return toDeployedRelease(tables);
  if (to === undefined) return active === releases.at(-1) ? (releases.at(-2) ?? active) : active;
  const known = releases.findLast(({ release }) => release === to);
  if (known) return known;
  // The group may be younger than the release, or have skipped it.
  const [id] = tables.flatMap(({ activated }) => machines.find(activated.machine)!.findReleaseId(to) ?? []);
  if (id !== undefined && to < releases.at(-1)!.release) return { ...active, id, release: to };
  const problem = `no machine of this group has an earlier release ${to} of ${name}`;
  throw new DecoraftError(
    'NotFound',
    `${problem}; it has run last: ${releases.map(({ release }) => release).join(', ')}`,
  );
}

function planSwitch(
  replica: ReplicaCore,
  application: RunningApplication,
  target: DeployedRelease,
): PlannedSwitch {
  const { active, deployedAtMs, name, tables } = application;
  const isCancellation = target === active ? application.isCancelled : target.release === tables[0]!.release;
  const unchanged = {
    application: name,
    isCancellation,
    from: active.release,
    to: active.release,
    deployedAtMs,
    notes: [],
  };
  const refuse = (refusal: string) => ({ definitions: [], step: { ...unchanged, refusal } });
  if (target === active) return { definitions: [], step: unchanged };

  const changes = tables.map((before) => ({ before, after: findTable(replica, before, target) }));
  if (changes.every(({ after }) => !after))
    return refuse(
      `the leader cannot run release ${target.release} of ${name}; deploy a build that has it; ` +
        `\`npx decoraft release --from ${target.id}\` adds it to a project`,
    );
  const withdrawn = listWithdrawn(application, target);
  const definitions: MachineDefinition[] = [];
  const notes: string[] = [];
  for (const { after, before } of changes) {
    const refusal = after && findRefusal(replica, before, after);
    if (refusal) return refuse(refusal);
    const ignoredFields = [...listFields(before), ...(before.activated.rollback?.ignoredFields ?? [])];
    definitions.push(markRollback(after ?? before, { withdrawn, ignoredFields }));
    const consequences = after ? listConsequences(replica, before, after) : describeLeftOver(before, target);
    notes.push(...consequences.map((note) => `${before.name}: ${note}`));
  }
  return { definitions, step: { ...unchanged, to: target.release, notes } };
}

function listWithdrawn({ releases }: RunningApplication, target: DeployedRelease): Rollback['withdrawn'] {
  const later = releases.includes(target)
    ? releases.slice(releases.indexOf(target) + 1)
    : releases.filter(({ release }) => release > target.release);
  return later.map(({ id, release }) => ({ release, id }));
}

/** Returns the table of a machine in a release. It keeps the active names, which clients may already use. */
function findTable(
  { machines }: ReplicaCore,
  { activated: { machine } }: ActivatedOperations,
  target: DeployedRelease,
): ActivatedOperations | undefined {
  const runnable = machines.find(machine)!.findRelease(target, target.arguments[machine]);
  if (!runnable) return undefined;
  // After a merge of two branches, the build may have another number for that code.
  const code = { ...runnable.table.code!, release: target.release };
  return toActivatedOperations(toDefinition({ ...runnable, table: { ...runnable.table, code } }));
}

function findRefusal(
  { upgrades }: ReplicaCore,
  active: ActivatedOperations,
  target: ActivatedOperations,
): string | undefined {
  if (target.activated.version >= active.activated.version) return upgrades.findMisfit(target);
  return (
    `${active.application} cannot go back to release ${target.release}, because the data of ${active.name} has been migrated since. ` +
    'Correct the source, run `npx decoraft release`, and deploy; a further migration can bring the old fields back. If the ' +
    'migration has destroyed data, restore the backup from before it with `npx decoraft backup restore --at`'
  );
}

function describeLeftOver({ name }: ActivatedOperations, { release }: DeployedRelease): readonly string[] {
  return [
    `Release ${release} lacks this class. It keeps its data, and refuses new commands`,
    `Its waiting timers, messages and runs continue. To stop them: decoraft machine pause ${name}`,
    `A build without it only starts after: decoraft machine remove ${name}`,
  ];
}

function listConsequences(
  { machines }: ReplicaCore,
  active: ActivatedOperations,
  target: ActivatedOperations,
): readonly string[] {
  if (active.release === target.release) return [];
  const notes: string[] = [];
  const note = (names: readonly string[], consequence: string): void => {
    if (names.length > 0) notes.push(`${consequence}: ${[...new Set(names)].join(', ')}`);
  };
  const newFields = listFields(active).filter((field) => !listFields(target).includes(field));
  note(newFields, 'These fields keep their values, but no command updates them');

  const retyped = active.state && target.state ? findFieldChanges(active.state, target.state) : [];
  const widened = retyped.map(({ field }) => field).filter((field) => !newFields.includes(field));
  note(widened, `These fields may have values that release ${target.release} does not expect`);

  const newOperations = [...active.operations.values()].filter(({ id }) => !target.operations.has(id));
  const getNames = (wanted: string) =>
    newOperations.filter(({ kind }) => kind === wanted).map(({ name }) => name);
  note(getNames('cmd'), 'Calls of these commands fail, and their timers and messages become dead letters');
  note(getNames('qry'), 'Calls of these queries may fail');
  note(getNames('sub'), 'Subscriptions to these events end');

  const refusal = `Services and clients stay new, and release ${target.release} may refuse their calls of these`;
  note(listChangedCalls('qry', active, target), `${refusal} queries`);
  note(listChangedCalls('cmd', active, target), `${refusal} commands`);
  note(listChangedCalls('sub', active, target), `${refusal} events`);

  const changed = findChangedParts(target.code?.fingerprint, active.code?.fingerprint);
  const indexes = changed.filter((part) => part.startsWith(INDEX_PART) || isTableIndexPart(part));
  note(indexes, `Release ${active.release} keeps running until these indexes are built`);

  if (isWorkflow(machines.find(active.activated.machine)!.active.table))
    notes.push(
      `Runs that began on release ${active.release} continue with its code, and need a build that has it`,
      `To move the runs of that release to the active one: decoraft work runs upgrade ${active.name} --release ${active.release}`,
    );
  return notes;
}

/** Lists the operations whose callers may fail after the switch, each with the places at which the types differ. */
function listChangedCalls(
  kind: 'cmd' | 'qry' | 'sub',
  active: ActivatedOperations,
  target: ActivatedOperations,
): readonly string[] {
  return [...active.operations.values()].flatMap((operation) => {
    const earlier = target.operations.get(operation.id);
    if (operation.kind !== kind || operation.internal || !earlier) return [];
    const differences = findCallDifferences(
      { operation, types: active.types },
      { operation: earlier, types: target.types },
    );
    const places = new Set(differences.map(({ path }) => path || 'its kind'));
    return places.size === 0 ? [] : `${operation.name} [${[...places].join('; ')}]`;
  });
}
