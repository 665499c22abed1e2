/** The object `$$module` in released code. Release files are never rewritten, so its members are a format. */
import { isObject } from '../../base/index.js';
import { isPlainObject, type ModuleCode } from '../../protocol/index.js';
import { mayDraw, watchDraws } from '../realm/draws.js';
import type { Globals } from '../realm/globals.js';
import { isMachineClass, isPrimitive } from './contents.js';
import { forwardMethod, forwardProperty } from './machine-classes.js';
import type { Program } from './program.js';
import { Statement, type StatementKind, type Variable } from './variables.js';

/** A variable, or something that released code reads like one. */
type Binding = Readonly<Pick<Variable, 'value'>>;
type AnyFunction = (...args: unknown[]) => unknown;

/** The outcome of a standard decorator. */
interface Decorated {
  readonly result: unknown;
  readonly initializers: readonly AnyFunction[];
}

/** See https://standardschema.dev. */
const STANDARD_SCHEMA = '~standard';

export class ModuleApi {
  /** In the order of the source. */
  readonly statements: Statement[] = [];
  /** The globals of the release, as this module sees them. */
  readonly globals: Globals;
  readonly #program: Program;
  readonly #name: string;
  /** Whether the module is a library, or a file of a package other than Decoraft's. */
  readonly #isOfPackage: boolean;
  /** Names the package in errors. Packages that share a file are one library. */
  #packageName: string;
  readonly #mayDraw: boolean;

  constructor(program: Program, { code, name }: ModuleCode) {
    const isForeign = code.includes('$$module.libraryInSteps(') || name.startsWith('node_modules/');
    this.#program = program;
    this.#name = name;
    this.#packageName = name;
    this.#isOfPackage = program.rules > 1 && isForeign && !name.includes('@decoraft/');
    this.#mayDraw = this.#isOfPackage && mayDraw(code);
    this.globals = this.#mayDraw
      ? watchDraws(program.globals, () => program.noteDraw(this.#packageName))
      : program.globals;
  }

  /** The `globalThis` of the release. */
  get global(): unknown {
    return this.globals.variables['globalThis'];
  }

  /** See `Globals.names`. */
  get globalNames(): object {
    return this.globals.names;
  }

  /** Returns a top-level variable of this module, or of another. */
  variable(name: string, module = this.#name): Variable {
    return this.#program.getVariable(module, name);
  }

  /** Returns an export of a library. Its variable has a function for each export, because `export let` may change. */
  libraryExport(name: string, entry: string): Binding {
    const library = this.variable('the exports', entry);
    return {
      get value() {
        return (library.value as Record<string, AnyFunction>)[name]!();
      },
    };
  }

  /** Returns the object of `import * as name`. @param module Set if these are all its members. */
  namespace(members: Readonly<Record<string, Binding>>, module?: string): Binding {
    const known = module === undefined ? undefined : this.#program.namespaces.get(module);
    if (known) return { value: known };
    const namespace: object = Object.create(null);
    for (const [name, member] of Object.entries(members))
      Object.defineProperty(namespace, name, { enumerable: true, get: () => member.value });
    Object.defineProperty(namespace, Symbol.toStringTag, { value: 'Module' });
    if (module !== undefined) this.#program.namespaces.set(module, namespace);
    return { value: Object.freeze(namespace) };
  }

  /** Names the function or class of an `export default`, which released code declares as `$$default`. */
  nameDefault(value: Function): Function {
    return value.name === '$$default' ? Object.defineProperty(value, 'name', { value: 'default' }) : value;
  }

  /** Old releases call this in place of {@link libraryInSteps}. @param run Returns the exports of each entry. */
  library(entries: readonly string[], run: Statement['run']): Statement {
    const variables = entries.map((entry) => this.variable('the exports', entry));
    return this.statement('library', variables, run);
  }

  /**
   * Declares a library with its entries, such as `dayjs` and `dayjs/locale/de`. Each loads at its own import,
   * because the code between two imports may configure the library. See {@link importEntry}.
   *
   * @param load Yields the exports of all entries after it has loaded each one.
   */
  libraryInSteps(entries: readonly string[], isKept: boolean, load: () => Iterator<unknown[]>): void {
    this.#packageName = entries.join(' with ');
    const loader = this.variable('the loader');
    this.statement('library', [loader], () => [load()]).isKept = isKept;
    const variables = entries.map((entry) => this.variable('the exports', entry));
    for (const [at, variable] of variables.entries()) {
      const loadEntry = (): unknown[] => {
        // In a cycle of imports, an entry may be needed before the previous one has loaded.
        void variables[at - 1]?.value;
        return [(loader.value as Iterator<unknown[]>).next().value[at]];
      };
      this.#createStatement('library', [variable], loadEntry).isKept = isKept;
    }
    this.importEntry(entries[0]!);
  }

  /** Loads an entry of {@link libraryInSteps} at the position of this module. */
  importEntry(entry: string): void {
    this.statements.push(this.variable('the exports', entry).declaration!);
  }

  statement(kind: StatementKind, declared: readonly Variable[], run: Statement['run']): Statement {
    const statement = this.#createStatement(kind, declared, run);
    this.statements.push(statement);
    return statement;
  }

  #createStatement(kind: StatementKind, declared: readonly Variable[], run: Statement['run']): Statement {
    const statement = new Statement(kind, declared, run);
    if (this.#isOfPackage) statement.packageName = this.#packageName;
    statement.mayDraw = this.#mayDraw;
    return statement;
  }

  /** Precedes each statement in a function that uses a top-level variable for an effect, like `dayjs.extend(utc)`. */
  noteEffect(): void {
    this.#program.firstEvaluation?.noteEffect();
  }

  // The class of a machine outlasts the calls, because its instances do. So the following methods turn each value that
  // it holds into a variable, and each part that runs code of the user into a statement.

  /** Returns the holder of the value of a static field. */
  staticValue(owner: Function, name: string, compute: () => unknown): Pick<Variable, 'value'> {
    if (this.#program.isRepeatingMachine) return { value: undefined };
    if (!this.#isLasting(owner)) return { value: compute() };
    const variable = this.#declare(`${owner.name}.${name}`, compute);
    variable.isReadByCalls = true;
    return variable;
  }

  staticField(owner: Function, name: string, compute: () => unknown): void {
    const field = this.staticValue(owner, name, compute);
    if (this.#isLasting(owner)) return forwardProperty(owner, name, field);
    Object.defineProperty(owner, name, {
      value: field.value,
      configurable: true,
      enumerable: true,
      writable: true,
    });
  }

  staticBlock(owner: Function, run: () => void): void {
    if (this.#isLasting(owner)) this.#declare(`a static block of ${owner.name}`, run);
    else if (!this.#program.isRepeatingMachine) run();
  }

  /** Returns one or all options of a decorator of Decoraft, among which `input` and `access` have code. */
  options(compute: () => unknown): unknown {
    if (!this.#program.firstEvaluation) return compute();
    const variable = this.#declare('the options of a decorator', compute);
    variable.isReadByCalls = true;
    return forward(this.#peek(variable), () => variable.value);
  }

  /** Returns the options of a table. Its instance outlasts the call, so each use of a function computes them again. */
  tableOptions(compute: () => unknown): unknown {
    return forward(compute(), compute);
  }

  /** Returns a decorator of the user. If that replaces a method, as `@memoize` does, each call applies it again. */
  decorator(compute: () => AnyFunction): AnyFunction {
    if (!this.#program.firstEvaluation) return this.#program.isRepeatingMachine ? () => undefined : compute();
    const decorator = this.#declare('a decorator', compute);
    const getDecorator = (): AnyFunction => decorator.value as AnyFunction;
    return (...args) =>
      isObject(args[1])
        ? this.#applyStandard(getDecorator, args[0], args[1] as unknown as DecoratorContext)
        : this.#applyLegacy(getDecorator, args);
  }

  #applyLegacy(getDecorator: () => AnyFunction, args: readonly unknown[]): unknown {
    const [target, name, descriptor] = args;
    const original = isPlainObject(descriptor) ? { ...descriptor } : undefined;
    const applied = this.#declare('a decorated member', () => {
      if (!original) return getDecorator()(...args);
      const copy = { ...original };
      return getDecorator()(target, name, copy) ?? copy;
    });
    const first = this.#peek(applied);
    if (!isPlainObject(first)) return first;
    const properties = Object.entries(first).map(([key, value]) => {
      if (typeof value !== 'function' || value === original?.[key]) return [key, value];
      applied.isReadByCalls = true;
      return [key, forwardMethod(value, () => Reflect.get(applied.value as object, key))];
    });
    return Object.fromEntries(properties);
  }

  #applyStandard(getDecorator: () => AnyFunction, target: unknown, context: DecoratorContext): unknown {
    const applied = this.#declare('a decorated member', () => {
      const initializers: AnyFunction[] = [];
      const addInitializer = (initializer: AnyFunction): void => void initializers.push(initializer);
      return { result: getDecorator()(target, { ...context, addInitializer }), initializers };
    });
    const first = this.#peek(applied) as Decorated;
    const getCurrent = (): Decorated => applied.value as Decorated;
    const isStatic = context.kind === 'class' || context.static;
    const forwardInitializer = (getInitializer: () => unknown): AnyFunction => {
      const run = (receiver: unknown, args: unknown[]) =>
        Reflect.apply(getInitializer() as AnyFunction, receiver, args);
      const runOnce = (receiver: unknown, args: unknown[]) =>
        this.#peek(this.#declare('an initializer', () => run(receiver, args)));
      applied.isReadByCalls ||= !isStatic;
      return function (this: unknown, ...args) {
        return (isStatic ? runOnce : run)(this, args);
      };
    };
    for (const at of first.initializers.keys())
      context.addInitializer(forwardInitializer(() => getCurrent().initializers[at]));
    if (first.result === undefined || first.result === target || context.kind === 'class')
      return first.result;
    if (context.kind === 'field') return forwardInitializer(() => getCurrent().result);
    applied.isReadByCalls = true;
    if (typeof first.result !== 'function') return forward(first.result, () => getCurrent().result);
    return forwardMethod(first.result, () => getCurrent().result as Function);
  }

  #isLasting(owner: Function): boolean {
    return this.#program.firstEvaluation !== undefined && isMachineClass(owner);
  }

  #declare(name: string, compute: () => unknown): Variable {
    const variable = this.#program.createVariable(`${name} of ${this.#name}`);
    variable.isReadByCalls = false;
    this.#program.firstEvaluation!.run(new Statement('member', [variable], () => [compute()]));
    return variable;
  }

  /** Reads a variable without making the running statement one of its users. */
  #peek(variable: Variable): unknown {
    return this.#program.firstEvaluation!.values.get(variable);
  }
}

/** Returns a copy of a value, whose schemas and functions pass each use on to their current versions. */
function forward(first: unknown, getCurrent: () => unknown): unknown {
  if (Array.isArray(first))
    return first.map((item, at) => forward(item, () => (getCurrent() as unknown[])[at]));
  if (!isPrimitive(first) && STANDARD_SCHEMA in (first as object))
    return {
      get [STANDARD_SCHEMA]() {
        return Reflect.get(getCurrent() as object, STANDARD_SCHEMA);
      },
    };
  if (isPlainObject(first)) {
    const read = (name: string): unknown => Reflect.get(getCurrent() as object, name);
    return Object.fromEntries(
      Object.keys(first).map((name) => [name, forward(first[name], () => read(name))]),
    );
  }
  if (typeof first !== 'function') return first;
  // A proxy has the name and the other properties of the function.
  return new Proxy(first, {
    apply: (_first, receiver, args) => Reflect.apply(getCurrent() as AnyFunction, receiver, args),
  });
}
