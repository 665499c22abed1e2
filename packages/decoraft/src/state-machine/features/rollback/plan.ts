/**
 * # Rollbacks
 *
 * A rollback is an ordinary switch, to the definition of a release that the group has run before. Every build carries
 * the code of its earlier releases, so no deployment is needed, and no stored entity is touched.
 *
 * 1. `ReleaseHistory` keeps the last definitions of each machine.
 * 2. This file chooses among them, and adds a `Rollback` mark. The mark keeps the group from switching to the bad
 *    release again, and protects the values of the fields that only the bad release has.
 * 3. The leader logs the switch, and the parts of a split group copy it: see `host/duties/rollbacks.ts`.
 * 4. Each member takes a snapshot. The previous build can then start, because it has no bad entries to replay.
 */
import { DecoraftError } from '../../../base/index.js';
import {
  findChangedParts,
  findFieldChanges,
  INDEX_PART,
  isTableIndexPart,
  isWorkflow,
  type MachineDefinition,
  type RollbackRequest,
  type RollbackStep,
} from '../../../protocol/index.js';
import {
  type ActivatedOperations,
  listFields,
  markRollback,
  toActivatedOperations,
  withNames,
} from '../../replica/machines/machine-versions.js';
import type { DeployedRelease } from '../../replica/machines/release-history.js';
import type { ReplicaCore } from '../../replica/replica-core.js';

export interface PlannedSwitch {
  readonly step: RollbackStep;
  readonly definition: MachineDefinition;
}

interface Machine {
  readonly active: ActivatedOperations;
  readonly releases: readonly DeployedRelease[];
  readonly deployedAtMs: number;
  readonly hasRuns: boolean;
}

/** Changes nothing. @throws DecoraftError `NotFound` if the group runs no machine with a requested name. */
export function planRollback(replica: ReplicaCore, request: RollbackRequest): readonly PlannedSwitch[] {
  const { machines, upgrades } = replica;
  const all = machines.activations.listed.map(({ machine }): Machine => {
    const releases = upgrades.history.list(machine);
    return {
      active: machines.activations.of(machine)!,
      releases,
      deployedAtMs: releases.at(-1)?.timeMs ?? 0,
      hasRuns: isWorkflow(machines.find(machine)!.active.table),
    };
  });
  return selectMachines(all, request).map((machine) =>
    refuseMisfit(replica, planSwitch(machine, request.to)),
  );
}

function refuseMisfit({ upgrades }: ReplicaCore, { definition, step }: PlannedSwitch): PlannedSwitch {
  const refusal = upgrades.findMisfit(toActivatedOperations(definition));
  return { definition, step: refusal ? { ...step, refusal } : step };
}

function selectMachines(all: readonly Machine[], { machines, to }: RollbackRequest): readonly Machine[] {
  if (machines) {
    const names = all.map(({ active }) => active.name);
    const unknown = machines.find((name) => !names.includes(name));
    if (unknown === undefined) return all.filter(({ active }) => machines.includes(active.name));
    throw new DecoraftError('NotFound', `the group runs no machine ${unknown}; it has ${names.join(', ')}`);
  }
  if (to === 'newest') return all.filter(({ active }) => active.rolledBackFrom);
  const lastMs = Math.max(...all.map(({ deployedAtMs }) => deployedAtMs));
  return all.filter(({ deployedAtMs, releases }) => releases.length > 0 && deployedAtMs === lastMs);
}

function planSwitch(machine: Machine, to: RollbackRequest['to']): PlannedSwitch {
  const { active, deployedAtMs, releases } = machine;
  const { activated, name, release: from } = active;
  const unchanged = { machine: name, from, to: from, deployedAtMs, notes: [] };
  const refuse = (refusal: string) => ({ definition: activated, step: { ...unchanged, refusal } });
  const targetAt = findTarget(machine, to);
  const target = releases[targetAt]?.table;
  if (releases.length === 0) return refuse(`${name} has run no other release than ${from} in this group`);
  if (!target) {
    const known = releases.map(({ table }) => table.release).join(', ');
    return refuse(
      `${name} cannot switch to release ${to}; choose one of those that it has run last: ${known}`,
    );
  }
  if (target.release === from) return { definition: activated, step: unchanged };
  if (target.activated.version !== activated.version)
    return refuse(
      `${name} cannot go back to release ${target.release}, because its data has been migrated since. Correct the ` +
        'source, run `npx decoraft release`, and deploy; a further migration can bring the old fields back. If the ' +
        'migration has destroyed data, restore the backup from before it with `npx decoraft restore --at`',
    );
  const withdrawn = releases
    .slice(targetAt + 1)
    .map(({ table }) => ({ release: table.release, id: table.code?.id ?? '' }));
  const ignoredFields = [...listFields(active), ...(activated.rollback?.ignoredFields ?? [])];
  return {
    // Clients and other machines may already use a new name.
    definition: markRollback(withNames(target, active), { withdrawn, ignoredFields }),
    step: { ...unchanged, to: target.release, notes: listConsequences(machine, target) },
  };
}

/** Returns a position in `releases`, or a negative number. */
function findTarget({ active, releases }: Machine, to: RollbackRequest['to']): number {
  const find = (release: number): number => releases.findLastIndex(({ table }) => table.release === release);
  if (to === 'newest') return releases.length - 1;
  return to === undefined ? Math.min(releases.length - 2, find(active.release)) : find(to);
}

function listConsequences({ active, hasRuns }: Machine, target: ActivatedOperations): readonly string[] {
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

  const changed = findChangedParts(target.code?.fingerprint, active.code?.fingerprint);
  const indexes = changed.filter((part) => part.startsWith(INDEX_PART) || isTableIndexPart(part));
  note(indexes, 'These indexes are unavailable until they have been built again');

  if (hasRuns)
    notes.push(
      `Runs that began on release ${active.release} continue with its code, and need a build that has it`,
      `To move them back too: decoraft runs upgrade ${active.name} --release ${active.release}`,
    );
  return notes;
}
