/** The reasons for which a node refuses its data. Each error says what to do, and nothing has changed by then. */
import { DecoraftError } from '../../base/index.js';
import {
  argumentsText,
  BUNDLE_PART,
  carryFields,
  describeDifference,
  describeOperation,
  findArgumentDifferences,
  findChangedParts,
  SUBSCRIPTIONS_NAME,
  findFieldChanges,
  type Operation,
  type OperationTable,
  SEMANTICS_MACHINE,
} from '../../protocol/index.js';
import { type ActivatedOperations, listFields } from './machine-versions.js';
import type { RegisteredMachine } from './registration.js';
import type { MigrationStep } from './row-migration.js';

/** Whether code gives the results that a group has recorded. Needs no instance, unlike {@link findMismatch}. */
export function hasBehaviour(own: OperationTable, { activated, code }: ActivatedOperations): boolean {
  const isSameVersion = (own.version ?? 1) === activated.version;
  return isSameVersion && findChangedParts(code?.fingerprint, own.code?.fingerprint).length === 0;
}

/** Describes a field or a logged operation that does not fit a class; `undefined` if all do. */
export function findMismatch(own: RegisteredMachine, table: ActivatedOperations): string | undefined {
  const lost = findLostData(table, [], own);
  if (lost !== undefined) return lost;
  for (const operation of table.operations.values()) {
    const lack = findMissingMember(own, table, operation);
    if (lack !== undefined) return `with @${operation.kind} ${describeOperation(operation)}, ${lack}`;
  }
  return undefined;
}

/** Describes the stored values that `steps` would not bring into a class. `migrate()` is checked when it runs. */
export function findLostData(
  table: ActivatedOperations,
  steps: readonly MigrationStep[],
  { table: own }: RegisteredMachine,
): string | undefined {
  const isConverted = steps.some(({ converter }) => converter);
  const carry = (fields: Readonly<Record<string, string>>) => steps.reduce(carryFields<string>, fields);
  const names = Object.keys(carry(Object.fromEntries(listFields(table).map((field) => [field, '']))));
  const gone = names.find((field) => !listFields(own).includes(field));
  if (gone !== undefined) return `with the field ${gone}, which ${own.machine} does not have in this build`;
  if (isConverted || !table.state || !own.state) return undefined;
  const changes = findFieldChanges({ ...table.state, fields: carry(table.state.fields) }, own.state);
  const list = changes.map(({ message }) => message).join('; ');
  return list === '' ? undefined : `with data that does not fit ${own.machine} in this build: ${list}`;
}

/** Describes why a class cannot run a logged operation; `undefined` if it can. Queries are never logged. */
function findMissingMember(
  runnable: RegisteredMachine,
  table: ActivatedOperations,
  operation: Operation,
): string | undefined {
  if (operation.kind === 'qry') return undefined;
  const own = runnable.operations.get(operation.id);
  const name = runnable.table.machine;
  if (!own) return `which ${name} does not have in this build`;
  if (own.kind !== operation.kind) return `which is a @${own.kind} in this build`;
  if (argumentsText(operation, table.types) === argumentsText(own, runnable.types)) return undefined;
  const [difference] = findArgumentDifferences(
    { operation, types: table.types },
    { operation: own, types: runnable.types },
    {
      older: 'in the log',
      newer: 'in this build',
    },
  );
  return difference && `which takes other arguments in this build: ${describeDifference(difference)}`;
}

/**
 * Returns the error of a build in which no class can run a table. `data.unrunnable` names the machine, and
 * `data.changed` lists the changed parts.
 */
export function createMissingCodeError(table: ActivatedOperations, newest: RegisteredMachine): DecoraftError {
  const { version } = table.activated;
  if (newest.id === SEMANTICS_MACHINE) {
    const message = `the group runs version ${version} of Decoraft's semantics, but this release has version ${newest.version}`;
    return new DecoraftError(
      'SchemaMismatch',
      `${message}; start this node with the release of Decoraft that the group last ran`,
    );
  }
  const parts = findChangedParts(table.code?.fingerprint, newest.table.code?.fingerprint);
  // The bundle changes with every other part, so it only explains a mismatch that has no other reason.
  const changed = parts.length > 1 ? parts.filter((part) => part !== BUNDLE_PART) : parts;
  const { machine } = newest.table;
  const problems = [
    version === newest.version
      ? findMismatch(newest, table)
      : `with a state of version ${version}, while this build has ${machine} at version ${newest.version}`,
    changed.length > 0 &&
      `with other code than ${machine} has in this build (changed: ${changed.join(', ')})`,
  ];
  const problem = problems.filter(Boolean).join(', and ');
  const data = { changed, unrunnable: table.name };
  const ownRelease = newest.table.code?.release ?? Infinity;
  if (version !== newest.version || ownRelease >= table.release) return createMismatch(table, problem, data);
  const missing = `release ${table.release} of machine ${table.name}`;
  const message =
    `the log contains ${missing} ${problem}, and this build ends at release ` +
    `${ownRelease}; to go back, run \`npx decoraft rollback --force\` while other nodes have the newer build, and ` +
    'then start this node again. If no majority is running, first start the build that the group last ran';
  return new DecoraftError('SchemaMismatch', message, { data: { ...data, missing, code: table.code?.id } });
}

/** Returns the error of a build that has given a name to an unrelated class. `data.unrunnable` names the machine. */
export function createOtherClassError(
  { machine, name, release }: ActivatedOperations,
  { table }: RegisteredMachine,
): DecoraftError {
  const problem = `the log contains release ${release} of machine ${name} with the class ${machine}, but this build registers the new class ${table.machine} under that name`;
  const remedy =
    `if you have renamed ${machine}, undo that, discard the releases since with \`npx decoraft release --discard\`, ` +
    'and rename it without other edits. Otherwise register the new class under another name';
  return new DecoraftError('SchemaMismatch', `${problem}; ${remedy}`, { data: { unrunnable: name } });
}

/** Returns the error of a build that lacks a machine of its group. `data.unrunnable` names the machine. */
export function createUnregisteredError({ name, names, release }: ActivatedOperations): DecoraftError {
  const was = JSON.stringify(names ?? name);
  // The first name identifies the machine, so a build that has only the last name lacks it too.
  const unregistered = names ? `${name} (first named ${names[0]})` : name;
  const missing = `release ${release} of machine ${unregistered}`;
  const problem = `the log contains ${missing}, but this build does not register it`;
  const remedies =
    `. If its name has changed, register it as \`renamed(machine, { was: ${was} })\`, or list that in the \`formerNames\` of its class. ` +
    `To delete the machine with its data, run \`npx decoraft machine remove ${name}\` while a majority ` +
    'runs such a build, and then start this node again';
  const builtInRemedy = name === SUBSCRIPTIONS_NAME ? ', with the feature of decoraft/features/export' : '';
  const remedy = name.startsWith('decoraft.') ? builtInRemedy : remedies;
  const message = `${problem}; start a build that does${remedy}`;
  return new DecoraftError('SchemaMismatch', message, {
    data: { missing, unrunnable: name, unregistered },
  });
}

export function createMismatch(
  { code, name, release }: ActivatedOperations,
  problem: string,
  data?: object,
): DecoraftError {
  const found = `the log contains release ${release} of machine ${name} ${problem}`;
  const remedy = `start the build that the group last ran${code ? `, or ${describeRecovery(code.id)}` : ''}`;
  return new DecoraftError('SchemaMismatch', `${found}; ${remedy}`, { data: { ...data, code: code?.id } });
}

/** Returns the advice for a build that lacks the code with this ID. */
export function describeRecovery(id: string): string {
  return `run \`npx decoraft release --from ${id}\` in the project and deploy again`;
}
