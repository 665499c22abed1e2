/**
 * # Modules that remember nothing
 *
 * Each call finds the modules of its release as they were after loading. Otherwise a counter in a library would
 * differ on a node that has restarted, and a changed constant would show one user the data of another.
 *
 * Loading the whole application for each call would be too slow. So the generator wraps each top-level statement in a
 * function, and each entry of a library. A call then runs only the statements that make the values which it uses:
 *
 * 1. `load.ts` compiles the modules, which announce their statements through `module-api.ts`.
 * 2. `first-evaluation.ts` runs all statements once, and records the variables that each uses.
 * 3. `lifetimes.ts` freezes the values that all calls can share, such as functions. A call that uses only those pays
 *    nothing. `groups.ts` joins the statements that use the same other variable: these are its set-up.
 * 4. At the first use of such a variable, a call runs its set-up in the call's own `Scope`.
 *
 * `docs/contributing/modules.md` follows an example through these steps.
 *
 * Logs depend on all behaviour in this folder: a change needs a new `RULES_VERSION`.
 */
import { withoutTimeLimit } from '../../base/index.js';
import { createGlobals, type GlobalChanges, type GlobalProperty, type Globals } from '../realm/globals.js';
import { Probe } from '../realm/probes.js';
import { findScopeSlot, onFault, type Realm, runInContext } from '../realm/realm.js';
import { createConsoleMethods } from './console.js';
import { createLoadingSources, type FirstEvaluation } from './first-evaluation.js';
import { assignLifetimes } from './lifetimes.js';
import { Scope } from './scope.js';
import { createUtilMembers } from './util.js';
import { type Lifetime, type Statement, Variable } from './variables.js';
import { CallContext } from '../realm/context.js';

/** For each kind of scope, the lifetimes of the variables that it computes itself. It borrows the others. */
const COMPUTED = {
  call: ['call', 'input'],
  input: ['call'],
  /** Decoraft reads static fields outside of any call, where no statement may run. */
  outside: [],
  lasting: ['call', 'input', 'kept'],
} satisfies Record<string, readonly Lifetime[]>;

/** The modules of one release in this process. */
export class Program implements Realm {
  readonly rules: number;
  readonly globals: Globals;
  /** Set until all statements have run once. */
  firstEvaluation: FirstEvaluation | undefined;
  /** Receives each use of a variable outside of any call. */
  onUseOutside: (() => void) | undefined;
  /** The variables that the first evaluation has created. */
  readonly variables: Variable[] = [];
  /** The objects of `import * as name`, by their modules. */
  readonly namespaces = new Map<string, object>();
  readonly #byName = new Map<string, Variable>();
  /** The properties of global objects that statements have assigned, such as `globalThis.settings`. */
  readonly #globalVariables = new Map<GlobalProperty, Variable>();
  /** The statements that have read such a property before any has assigned it. */
  readonly #earlyReaders = new Map<GlobalProperty, Set<Statement>>();
  /** The values that calls borrow. */
  #lasting: Scope | undefined;

  constructor(firstEvaluation: FirstEvaluation, rules: number) {
    this.rules = rules;
    this.firstEvaluation = firstEvaluation;
    const changes: GlobalChanges = {
      read: (property) => this.#findGlobal(property, false)?.value,
      write: (property, value) => (this.#findGlobal(property, true)!.value = value),
    };
    const isRepeating = (): boolean => findScopeSlot(this)?.first !== undefined;
    this.globals = createGlobals(rules, changes, {
      console: createConsoleMethods(isRepeating),
      util: createUtilMembers(),
    });
  }

  /** Returns the same object for the module that declares a variable, and for all that import it. */
  getVariable(module: string, name: string): Variable {
    const fullName = `${name} of ${module}`;
    if (!this.#byName.has(fullName)) this.#byName.set(fullName, this.createVariable(fullName));
    return this.#byName.get(fullName)!;
  }

  createVariable(name: string): Variable {
    const variable = new Variable(name, this.#getValues);
    if (this.firstEvaluation) this.variables.push(variable);
    return variable;
  }

  /** @param onEvaluated Receives the values of all variables, before any is frozen. */
  evaluate(statements: readonly Statement[], onEvaluated: (values: Iterable<unknown>) => void): void {
    const evaluation = this.firstEvaluation!;
    runInContext(new CallContext(this, evaluation.sources, 'a module'), () => {
      for (const statement of statements) evaluation.run(statement);
    });
    this.firstEvaluation = undefined;
    this.#lasting = new Scope(COMPUTED.lasting, this.#borrow, { values: evaluation.values });
    onEvaluated(evaluation.values.values());
    assignLifetimes(evaluation);
  }

  /** Runs all statements that any call could run, also after a fault. */
  computeAll(): void {
    this.dropLasting();
    runInContext(new CallContext(this, createLoadingSources(new Probe()), 'a module'), () => {
      for (const variable of this.variables) if (variable.isReadByCalls) void variable.value;
    });
  }

  /** Whether a call runs the declaration of a machine again, for its effects. It drops the second class. */
  get isRepeatingMachine(): boolean {
    return (findScopeSlot(this)?.scope as Scope | undefined)?.running?.declaresMachine ?? false;
  }

  noteDraw(packageName: string): void {
    findScopeSlot(this)?.packages?.drawers.add(packageName);
  }

  readonly #getValues = () => this.firstEvaluation ?? this.#getScope();

  #getScope(): Scope {
    const slot = findScopeSlot(this);
    if (!slot) this.onUseOutside?.();
    if (!slot) return new Scope(COMPUTED.outside, this.#borrow);
    slot.scope ??= new Scope(COMPUTED[slot.isInput ? 'input' : 'call'], this.#borrow, { slot });
    return slot.scope as Scope;
  }

  #getLasting(): Scope {
    return (this.#lasting ??= new Scope(COMPUTED.lasting, this.#borrow));
  }

  readonly #borrow = (variable: Variable): unknown => {
    const scope = this.#getLasting();
    // A fault skips the `finally` blocks with which a library would restore its settings.
    onFault(this.dropLasting);
    if (scope.has(variable)) return scope.read(variable);
    // Only some replicas need this work, so it must not use the random numbers or the time of the call.
    const context = new CallContext(this, createLoadingSources(new Probe()), 'a module');
    context.slot = { scope };
    return withoutTimeLimit(() => runInContext(context, () => scope.read(variable)));
  };

  readonly dropLasting = (): void => {
    this.#lasting = undefined;
  };

  #findGlobal(property: GlobalProperty, creates: boolean): Variable | undefined {
    const scope = findScopeSlot(this)?.scope as Scope | undefined;
    const known = this.#globalVariables.get(property) ?? scope?.globalVariables.get(property);
    const reader = known ? undefined : this.firstEvaluation?.running;
    if (reader) this.#earlyReaders.set(property, (this.#earlyReaders.get(property) ?? new Set()).add(reader));
    if (known || !creates) return known;
    const variable = this.createVariable(String(property));
    if (reader) for (const { used } of this.#earlyReaders.get(property)!) used.add(variable);
    (this.firstEvaluation ? this.#globalVariables : this.#getScope().globalVariables).set(property, variable);
    return variable;
  }
}
