import { callGuard, DecoraftError, isProxy } from '../../base/index.js';
import {
  type ClassDescription,
  type MethodProof,
  type ModuleCode,
  RULES_VERSION,
} from '../../protocol/index.js';
import type { StateMachine } from '../api/machine.js';
import { runProbed } from '../realm/probes.js';
import { setRealm } from '../realm/realm.js';
import { NativeTemporal } from '../realm/temporal.js';
import { hashFunction, setProofs } from '../fields/proofs.js';
import { runModule } from '../fields/source-lines.js';
import {
  freezeAll,
  isContainer,
  isData,
  isMachineClass,
  isPrimitive,
  listParts,
  readContents,
} from './contents.js';
import { FirstEvaluation } from './first-evaluation.js';
import { readAttachments } from './machine-classes.js';
import { ModuleApi } from './module-api.js';
import { Program } from './program.js';
import { createModuleValues } from './require.js';
import type { Variable } from './variables.js';

/** The code of one release. Old release files must keep working, so this is a format. */
export interface ReleasedProgram {
  /** See `RULES_VERSION`. */
  readonly rules: number;
  /** See `Code.release`. */
  readonly release: number;
  /** In the order of their evaluation. */
  readonly modules: readonly ModuleCode[];
  readonly classes: readonly (readonly [module: string, variable: string])[];
  /** In the order of {@link classes}. */
  readonly proofs?: readonly ClassDescription['proofs'][];
  /** The exports of the modules that the release does not contain, by their specifiers. */
  readonly externals: Readonly<Record<string, unknown>>;
  /** The path or URL of a file in the project. */
  readonly origin: string;
}

type ReleasedClass = new (...args: never[]) => StateMachine;

/**
 * Evaluates the modules of a release, and returns its classes. The modules live for as long as any of these does.
 *
 * @throws What a module throws. TypeError For a value that depends on the time or on random numbers.
 *   DecoraftError `SchemaMismatch` for the release of a later Decoraft; `Unimplemented` if it needs a missing `Temporal`.
 */
export function loadProgram(released: ReleasedProgram): readonly ReleasedClass[] {
  return openProgram(released).classes;
}

/** Like {@link loadProgram}, and also returns the modules. */
export function openProgram(released: ReleasedProgram) {
  const { release, rules } = released;
  if (rules > RULES_VERSION)
    throw new DecoraftError(
      'SchemaMismatch',
      `release ${release} needs version ${rules} of the rules, but this Decoraft has ${RULES_VERSION}; upgrade Decoraft`,
    );
  // Some builds of Node.js lack `Temporal`. Even a package that only tests for it could compute other results there.
  if (
    rules >= 3 &&
    !NativeTemporal &&
    released.modules.some(({ code }) => /Temporal(?:Instant)?\b/.test(code))
  )
    throw new DecoraftError(
      'Unimplemented',
      `release ${release} names Temporal, which this JavaScript engine lacks; use an official build of Node.js`,
    );
  const { evaluation, program } = runProbed({
    where: 'the top level of a module',
    isRare: true,
    run: (probe) => evaluate(released, new FirstEvaluation(probe)),
    areEqual(first, other, varied) {
      first.evaluation.assertAlike(other.evaluation, varied, rules);
      return true;
    },
  });
  const classes = released.classes.map(
    ([module, name]) => program.getVariable(module, name).value as ReleasedClass,
  );
  for (const [at, proofs = {}] of released.proofs?.entries() ?? []) {
    const holds = ([, { constants = [] }]: readonly [string, MethodProof]): boolean =>
      constants.every(([module, name, hash]) =>
        isAsProved(program.getVariable(module, name), evaluation, hash),
      );
    setProofs(classes[at]!, Object.entries(proofs).filter(holds));
  }
  return { classes, evaluation, program };
}

/** A function within a value could do anything to a stored object. Any call could add one to a kept value. */
function isAsProved(variable: Variable, { values }: FirstEvaluation, hash: number | undefined): boolean {
  const value = values.get(variable);
  if (variable.lifetime === 'kept') return false;
  if (hash === undefined) return readContents([value]).parts.every(isBareData);
  if (typeof value !== 'function' || hashFunction(value) !== hash) return false;
  const parts = [value, value.prototype ?? {}].flatMap(listParts);
  return parts.every((part) => isPrimitive(part) || part === value || part === value.prototype);
}

/** Code can also hide in a proxy, in a subclass of `RegExp`, or in a property of a date. */
function isBareData(value: unknown): boolean {
  if (isProxy?.(value) !== false || !isData(value)) return false;
  if (isPrimitive(value) || isContainer(value)) return true;
  const isSubclass = Object.getPrototypeOf(value) !== Object.getPrototypeOf(structuredClone(value));
  return !isSubclass && listParts(value as object).every(isPrimitive);
}

function evaluate(released: ReleasedProgram, evaluation: FirstEvaluation) {
  const { externals, modules } = released;
  const program = new Program(evaluation, released.rules);
  const statements = modules.flatMap((module) => {
    const $$module = new ModuleApi(program, module);
    const { globals } = $$module;
    const values = createModuleValues(released, globals);
    runModule(
      module,
      { ...globals.variables, ...values, $$guard: callGuard, $$module },
      { ...released, owner: program },
    );
    return $$module.statements;
  });
  const foreign = new Set(
    Object.entries(externals).flatMap(([name, exports]) =>
      name.startsWith('node:') ? [] : Object.values(exports!),
    ),
  );
  const adoptClasses = (values: Iterable<unknown>): void => {
    for (const type of new Set(values)) {
      if (!isMachineClass(type) || foreign.has(type)) continue;
      setRealm(type, program);
      freezeAll(readAttachments(type).objects);
    }
  };
  program.evaluate(statements, adoptClasses);
  return { evaluation, program };
}
