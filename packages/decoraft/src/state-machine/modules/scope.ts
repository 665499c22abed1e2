import type { GlobalProperty } from '../realm/globals.js';
import type { Lifetime, Statement, Values, Variable } from './variables.js';

/** Finds the statements that a kind of scope must run before it can use a value. */
export class Planner {
  readonly #lifetimes: readonly Lifetime[];
  readonly #plans = new WeakMap<Variable, readonly Statement[]>();

  /** @param lifetimes Such a scope computes the variables with these lifetimes itself. */
  constructor(...lifetimes: readonly Lifetime[]) {
    this.#lifetimes = lifetimes;
  }

  computes({ lifetime }: Variable): boolean {
    return this.#lifetimes.includes(lifetime);
  }

  /** Returns the set-up of a variable and of all that this uses, in the order of the first evaluation. */
  plan(variable: Variable): readonly Statement[] {
    const known = this.#plans.get(variable);
    if (known) return known;
    const needed = new Set(variable.setup);
    for (const { used } of needed)
      for (const other of used) if (this.computes(other)) for (const next of other.setup) needed.add(next);
    const plan = [...needed].toSorted((one, other) => one.position - other.position);
    this.#plans.set(variable, plan);
    return plan;
  }
}

/** Supplies the values that a scope does not compute itself. */
export type Lender = (variable: Variable) => unknown;

/** The top-level values of one call. It starts empty. */
export class Scope implements Values {
  /** The properties of global objects that the call has assigned, and no statement of a module. */
  readonly globalVariables = new Map<GlobalProperty, Variable>();
  readonly #values: Map<Variable, unknown>;
  readonly #started = new Set<Statement>();
  readonly #planner: Planner;
  readonly #borrow: Lender;
  /** The plans that are running, the innermost last. */
  readonly #running: (readonly Statement[])[] = [];

  constructor(planner: Planner, borrow: Lender, values = new Map<Variable, unknown>()) {
    this.#planner = planner;
    this.#borrow = borrow;
    this.#values = values;
  }

  has(variable: Variable): boolean {
    return this.#values.has(variable);
  }

  read(variable: Variable): unknown {
    const value = this.#values.get(variable);
    if (value !== undefined || this.has(variable)) return value;
    if (!this.#planner.computes(variable)) return this.#borrow(variable);
    this.#compute(variable);
    return this.#values.get(variable);
  }

  write(variable: Variable, value: unknown): void {
    // The set-up must not overwrite the value later.
    this.read(variable);
    this.#values.set(variable, value);
  }

  #compute(variable: Variable): void {
    // A set-up may use a `let` before its first assignment. Its later statements must not overtake it.
    if (this.#running.some((plan) => variable.setup.every((statement) => plan.includes(statement)))) return;
    const plan = this.#planner.plan(variable);
    this.#running.push(plan);
    try {
      for (const statement of plan) if (!this.#started.has(statement)) this.#run(statement);
    } finally {
      this.#running.pop();
    }
  }

  #run(statement: Statement): void {
    this.#started.add(statement);
    try {
      const values = statement.run();
      statement.declared.forEach((variable, at) => this.#values.set(variable, values![at]));
    } catch (thrown) {
      // The call may catch the error. Its next use must then fail again.
      this.#started.delete(statement);
      throw thrown;
    }
  }
}
