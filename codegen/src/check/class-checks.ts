import { compareText } from 'decoraft/internal/base';
import { clientFileName } from '../emit/imports.js';
import {
  type AllowanceModel,
  type BaseFaultModel,
  type ClassModel,
  getFirstName,
  getOperationId,
  isWorkflowModel,
  type MachineModel,
  type MemberModel,
  type NamedMachine,
} from '../model.js';
import type { ModuleCache } from '../modules/cache.js';
import { type Finding, isError, type Position, PROBLEM_CODES } from '../problem.js';
import { checkDeferredCommands } from './access-checks.js';
import { checkLibraries } from './library-checks.js';
import {
  checkMember,
  checkScheduledValues,
  checkSchedules,
  hasReadableTypes,
  isAsync,
  replacesMachineMember,
} from './member-checks.js';
import { checkMisuses } from './misuse-checks.js';
import { checkNames } from './name-checks.js';
import { checkEffects, checkPurity } from './purity-checks.js';
import { checkSecrets } from './secret-checks.js';
import { checkEvolution, checkState } from './state-checks.js';
import { TypeChecks } from './type-checks.js';
import { checkUnions } from './union-checks.js';
import { checkWorkflows } from './workflow-checks.js';

/**
 * Returns all problems of the classes of a run, unsorted.
 *
 * @param getDirectory Returns the output directory of a class.
 */
export function checkClasses(
  classes: readonly ClassModel[],
  getDirectory: (model: ClassModel) => string,
  cache: ModuleCache,
): readonly Finding[] {
  const brokenNames = new Set(classes.filter(replacesMachineMember).map(({ name }) => name));
  const findings = [
    ...classes.flatMap((model) => omitConsequences(checkClass(model), model, brokenNames)),
    ...checkDeferredCommands(classes),
    ...checkLibraries(classes, cache),
    ...checkMisuses(classes),
    ...classes.flatMap(checkNames),
    ...checkWorkflows(classes),
  ];
  return [...applyAllowances(findings, classes), ...checkFileNames(classes, getDirectory)];
}

/** A `ref` to a class that does not compile as a machine has no type. That class has the problem, not its caller. */
function omitConsequences(
  findings: readonly Finding[],
  model: ClassModel,
  brokenNames: ReadonlySet<string | undefined>,
): readonly Finding[] {
  const callsBroken =
    model.kind === 'machine' && model.code.links.some(({ receiver }) => brokenNames.has(receiver));
  return callsBroken ? findings.filter(({ code }) => code !== 'type-unresolved') : findings;
}

function checkClass(model: ClassModel): readonly Finding[] {
  const types = new TypeChecks(model);
  for (const member of model.members) {
    if (!hasReadableTypes(model.kind, member)) continue;
    const isPromise = model.kind === 'machine' && isAsync(member);
    types.check(isPromise ? { ...member, result: { kind: 'keyword', name: 'void' } } : member);
  }
  const problems = [
    ...checkDeclaration(model),
    ...model.members.flatMap((member) => checkMember(model, member)),
    ...checkIds(model),
    ...(model.kind === 'machine' && model.extendsBase ? checkState(model) : []),
    ...types.problems,
    ...checkSecrets(model),
    ...(model.kind === 'machine' ? [...checkSchedules(model), ...checkEvolution(model)] : []),
  ];
  // Only types without errors have schemas.
  if (!problems.some(isError)) problems.push(...checkUnions(model));
  if (model.kind === 'service') return problems;
  // Impure code may be allowed by comments, and does not affect the shape of the class.
  const impure = [...checkPurity(model), ...checkEffects(model)];
  if (problems.length > 0) return [...problems, ...impure];
  return isNamed(model) ? [...checkScheduledValues(model), ...impure] : impure;
}

function isNamed(machine: MachineModel): machine is NamedMachine {
  return machine.name !== undefined;
}

const KIND_MESSAGES = {
  machine: {
    example: 'KeyValue',
    base: 'StateMachine',
    code: 'class-not-a-machine',
    empty: 'has no operations',
    decorate: 'Decorate methods with @cmd and @qry',
  },
  service: {
    example: 'Greeter',
    base: 'RpcService',
    code: 'class-not-a-service',
    empty: 'has no methods for clients',
    decorate: 'Decorate methods with @rpc',
  },
} as const;

function checkDeclaration(model: ClassModel): readonly Finding[] {
  const { kind, name, position } = model;
  const { base, code, decorate, empty, example } = KIND_MESSAGES[kind];
  const problem = (
    message: Pick<Finding, 'code' | 'message' | 'remedy'> & { readonly position?: Position },
  ): Finding[] => [{ subject: name ?? '', position, ...message }];
  if (name === undefined) {
    return problem({
      code: 'class-anonymous',
      message: `this ${kind} has no name`,
      remedy: `Declare it: \`export class ${example} extends ${base} { … }\`.`,
    });
  }
  if (model.baseFault)
    return problem({ position: model.baseFault.position, ...describeBaseFault(model.baseFault) });
  if (!model.extendsBase) {
    return problem({
      code,
      message: `has decorated members but does not extend ${base}`,
      remedy: `Write \`class ${name} extends ${base}\`, imported from 'decoraft'.`,
    });
  }
  if (model.isGeneric) {
    return problem({
      code: 'class-generic',
      message: 'has type parameters, which do not exist at run time',
      remedy: `Make it abstract, and extend it with concrete types: \`export class Users extends ${name}<User> {}\`.`,
    });
  }
  if (model.members.length === 0 && !isWorkflowModel(model)) {
    return problem({
      code: 'class-without-operations',
      message: empty,
      remedy: `${decorate}. If it is a base class, make it abstract.`,
    });
  }
  if (model.exportedName !== undefined) return [];
  return problem({
    code: 'class-not-exported',
    message: 'is not exported, so generated code cannot import it',
    remedy: `Write \`export class ${name}\`. If it is a base class, make it abstract.`,
  });
}

function describeBaseFault({
  kind,
  text,
  members,
}: BaseFaultModel): Pick<Finding, 'code' | 'message' | 'remedy'> {
  if (kind === 'unreadable') {
    return {
      code: 'base-unreadable',
      message: `extends ${text}, which cannot be resolved to a class, so inherited operations would be missing`,
      remedy:
        'Extend a class by name, or call a function in your sources that returns one class: `return class extends Base { … }`.',
    };
  }
  return {
    code: 'base-compiled',
    message: `extends the compiled class ${text}, whose declarations do not show how ${members.join(', ')} ${members.length === 1 ? 'is' : 'are'} decorated`,
    remedy:
      'Override these members: operations with their decorator, others without one. Or publish the package with its sources.',
  };
}

/** Logs and calls identify operations by ID, not by name. */
function checkIds({ name, members }: ClassModel): readonly Finding[] {
  const holders = new Map<number, MemberModel>();
  return members.flatMap((member) => {
    const id = getOperationId(member);
    const holder = holders.get(id);
    if (!holder) {
      holders.set(id, member);
      return [];
    }
    if (holder.name === member.name) return [];
    const first = getFirstName(member);
    const holdersFirst = getFirstName(holder);
    const why =
      first === holdersFirst
        ? `because both have the first name ${first}`
        : 'because their names have the same hash';
    return [
      {
        code: 'member-id-clash' as const,
        position: member.position,
        subject: `${name ?? ''}.${member.name}`,
        message: `has the same ID as ${holder.name}: ${id}, ${why}`,
        remedy: 'Rename the newer one.',
      },
    ];
  });
}

function checkFileNames(
  classes: readonly ClassModel[],
  getDirectory: (model: ClassModel) => string,
): readonly Finding[] {
  const holders = new Map<string, ClassModel>();
  return classes.flatMap((model) => {
    if (model.name === undefined) return [];
    const fileName = clientFileName({ ...model, name: model.name });
    const path = `${getDirectory(model)}/${fileName}`;
    const holder = holders.get(path);
    if (!holder) {
      holders.set(path, model);
      return [];
    }
    const { file, line } = holder.position;
    return [
      {
        code: 'file-name-clash' as const,
        position: model.position,
        subject: model.name,
        message: `and ${holder.name ?? ''} (${file}:${line}) would both be written to ${fileName}`,
        remedy: 'Rename one of the classes, or generate them into different directories.',
      },
    ];
  });
}

/** Codes that a `decoraft-allow` comment can allow. The author is then responsible for the effects. */
const ALLOWABLE: ReadonlySet<string> = new Set([
  ...PROBLEM_CODES.filter((code) => code.startsWith('impure-')),
  'query-changes-state',
  'context-outside-command',
  'deferred-command-public',
  'library-slow',
  'type-unchecked',
  'type-partly-checked',
]);

/**
 * Removes allowed problems, and reports unused and incomplete comments. One comment may apply to several
 * machines.
 */
function applyAllowances(findings: readonly Finding[], classes: readonly ClassModel[]): readonly Finding[] {
  const allowances = removeDuplicates(
    classes.flatMap((model) => (model.kind === 'machine' ? model.allowances : [])),
  );
  if (allowances.length === 0) return findings;
  const used = new Map<AllowanceModel, Set<string>>(allowances.map((allowance) => [allowance, new Set()]));
  const remaining = findings.filter(({ code, position }) => {
    if (!ALLOWABLE.has(code)) return true;
    const allowing = allowances.filter(
      ({ codes, line, position: { file } }) =>
        file === position?.file && line === position.line && codes.includes(code),
    );
    for (const allowance of allowing) used.get(allowance)?.add(code);
    return allowing.length === 0;
  });
  return [
    ...remaining,
    ...allowances.flatMap((allowance) => findAllowanceProblems(allowance, used.get(allowance))),
  ];
}

function findAllowanceProblems(
  { codes, position, reason }: AllowanceModel,
  used: ReadonlySet<string> = new Set(),
): readonly Finding[] {
  const unused = codes.filter((code) => !used.has(code)).toSorted(compareText);
  const subject = '';
  const incomplete: Finding[] =
    codes.length > 0 && reason !== ''
      ? []
      : [
          {
            code: 'allow-without-reason',
            position,
            subject,
            message:
              codes.length === 0
                ? '`decoraft-allow` has no problem code'
                : `\`decoraft-allow ${codes.join(', ')}\` has no reason`,
            remedy:
              'Add the code and the reason: `// decoraft-allow impure-clock: only logged, never stored`.',
          },
        ];
  return [
    ...incomplete,
    ...unused.map((code): Finding => ({
      code: 'allow-unused',
      position,
      subject,
      message: ALLOWABLE.has(code)
        ? `\`decoraft-allow ${code}\` has no effect: its line does not have this problem`
        : `\`decoraft-allow ${code}\` has no effect: this code cannot be allowed`,
      remedy: 'Remove the comment, or move it to the line of the problem or the line above.',
    })),
  ];
}

function removeDuplicates(allowances: readonly AllowanceModel[]): readonly AllowanceModel[] {
  return [
    ...new Map(allowances.map((allowance) => [JSON.stringify(allowance.position), allowance])).values(),
  ];
}
