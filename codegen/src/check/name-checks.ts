/** Checks the names that classes state: their form, their uses, and their changes. */
import { quote } from '../emit/source-text.js';
import type { CurrentClass, LockedClass } from '../lock/lock.js';
import {
  type ClassModel,
  isWorkflowModel,
  listNames,
  type MisnamedCall,
  type NamingModel,
  type Registration,
} from '../model.js';
import type { Finding } from '../problem.js';
import { RESET } from '../releases/migration-checks.js';

type Texts = Pick<Finding, 'message' | 'remedy'>;

/** A class whose file this run has not read is only known from the lock, and has no model. */
export type RegisteredClass = LockedClass &
  Partial<Pick<CurrentClass, 'model'>> & { readonly registration: Registration };

/** These cannot be properties of the `AppClient`. */
const RESERVED_NAMES = new Set(['', 'with', 'then', '__proto__']);

const FAULT_TEXTS: Readonly<Record<NamingModel['faults'][number]['kind'], Texts>> = {
  unreadable: {
    message: 'names the class, but has a value that the generator cannot read',
    remedy:
      "Write a public literal without a type, as in `static readonly entities = 'notes'` or `static readonly formerNames = ['memos']`. If the member has another purpose, rename it.",
  },
  'second-name': {
    message: 'is the second name of the class',
    remedy: 'Keep one of `entities`, `singleton` and `service`, also counting those of base classes.',
  },
  'needless-former-names': {
    message: 'only applies to a machine that states its name',
    remedy: 'Remove it. For a machine that you register by hand, use `renamed(machine, { was })`.',
  },
};

export function checkNames(model: ClassModel): readonly Finding[] {
  const { faults, registration } = model.naming;
  const place = { position: model.position, subject: model.name ?? '' };
  const form = registration && checkForm(model, registration);
  const calls = model.kind === 'machine' ? model.code.misnamedCalls : [];
  return [
    ...faults.map(({ kind, member, position }): Finding => ({
      code: 'name-form',
      position,
      subject: `${model.name}.${member}`,
      ...FAULT_TEXTS[kind],
    })),
    ...(form ? [{ code: 'name-form' as const, ...place, ...form }] : []),
    ...calls.map((call) => ({ code: call.code, ...place, ...describeCall(call) })),
  ];
}

function checkForm(model: ClassModel, { kind, name, needsArguments }: Registration): Texts | undefined {
  if (RESERVED_NAMES.has(name) || name.startsWith('decoraft.'))
    return { message: `states the reserved name ${quote(name)}`, remedy: 'Choose another name.' };
  const noun = isWorkflowModel(model) ? 'workflow' : model.kind;
  const kinds = { machine: ['entities', 'singleton'], workflow: ['entities'], service: ['service'] }[noun];
  if (!kinds.includes(kind))
    return {
      message: `is a ${noun}, but states its name as \`${kind}\``,
      remedy: `Write \`static readonly ${kinds[0]} = ${quote(name)}\`.`,
    };
  if (kind !== 'entities' || !needsArguments) return undefined;
  return {
    message: 'has entities, but its constructor needs arguments',
    remedy: 'Remove the parameters, and pass the values to a command.',
  };
}

function describeCall({ code, statedName, text }: MisnamedCall): Texts {
  const name = quote(statedName);
  if (code === 'name-mismatch')
    return {
      message: `calls \`${text}\`, but that class is named ${name}`,
      remedy: `Remove the name from the call of a machine. For a service, pass ${name}.`,
    };
  return {
    message: `calls \`${text}\`, but that class states its name, so the argument would be a key`,
    remedy: `Remove the argument. If you mean the entity with that key, pass ${name} before it.`,
  };
}

/** Reports each name, also a former one, that two classes of one application have. */
export function checkUniqueNames(classes: readonly RegisteredClass[]): readonly Finding[] {
  const owners = new Map<string, RegisteredClass>();
  const findings: Finding[] = [];
  // The later class is reported, so it should have a position, and should be the subclass.
  const getRank = ({ model }: RegisteredClass): number => (model ? Number(model.naming.isInherited) : -1);
  for (const each of classes.toSorted((one, other) => getRank(one) - getRank(other))) {
    for (const name of new Set(listNames(each.registration))) {
      const owner = owners.get(name);
      if (owner) findings.push(describeTakenName(name, each, owner));
      else owners.set(name, each);
    }
  }
  return findings;
}

function describeTakenName(taken: string, { model, name }: RegisteredClass, owner: RegisteredClass): Finding {
  const isInherited = model?.naming.isInherited;
  return {
    code: 'name-taken',
    position: model?.position,
    subject: name,
    message: `${isInherited ? 'inherits' : 'states'} the name ${quote(taken)}, which belongs to ${owner.name} in ${owner.source}`,
    remedy: isInherited
      ? 'Move the shared code into an abstract class without a name, and give each subclass its own.'
      : 'Choose another name.',
  };
}

/**
 * Reports a machine that would no longer find the data of its earlier code. If either states no name, only a node
 * can compare the registrations, at its start.
 *
 * @param draft The code that was generated last, unless it is a release.
 * @param releases The oldest first.
 */
export function checkNameChanges(
  { name = '', naming: { registration }, position }: ClassModel,
  draft: LockedClass | undefined,
  releases: readonly LockedClass[],
): readonly Finding[] {
  const released = releases.findLast((release) => release.registration);
  for (const older of [released, draft]) {
    const change = registration && older?.registration && describeChange(older.registration, registration);
    if (!change) continue;
    const reset = older === draft ? `\n    ${RESET}` : '';
    return [{ code: 'name-changed', position, subject: name, ...change, remedy: change.remedy + reset }];
  }
  return [];
}

function describeChange(before: Registration, now: Registration): Texts | undefined {
  if (before.kind !== now.kind)
    return {
      message: `states \`${now.kind}\`, but its data was stored for \`${before.kind}\``,
      remedy: `Keep \`${before.kind}\`, and write a new class with another name.`,
    };
  const earlier = listNames(before);
  const current = listNames(now);
  if (earlier[0] === current[0] && earlier.every((name) => current.includes(name))) return undefined;
  const former = before.name === now.name ? earlier.slice(0, -1) : earlier;
  return {
    message: `is named ${quote(now.name)}, but its data and its callers use ${earlier.map(quote).join(', then ')}`,
    remedy: `Write \`static readonly formerNames = [${former.map(quote).join(', ')}]\`.`,
  };
}
