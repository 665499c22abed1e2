import type { GlobalProperty } from '../realm/globals.js';
import type { Lifetime, Statement, Values, Variable } from './variables.js';

/** Supplies the values that a scope does not compute itself. */
export type Lender = (variable: Variable) => unknown;

/** The top-level values of one call. It starts empty. */
export class Scope implements Values {
  /** The properties of global objects that the call has assigned, and no statement of a module. */
  readonly globalVariables = new Map<GlobalProperty, Variable>();
  /** The innermost statement that is running. */
  running: Statement | undefined;
  /** Receives each variable that is read. */
  onRead: ((variable: Variable) => void) | undefined;
  readonly #values: Map<Variable, unknown>;
  readonly #started = new Set<Statement>();
  readonly #lifetimes: readonly Lifetime[];
  readonly #borrow: Lender;

  /** @param lifetimes The scope computes the variables with these lifetimes itself. */
  constructor(lifetimes: readonly Lifetime[], borrow: Lender, values = new Map<Variable, unknown>()) {
    this.#lifetimes = lifetimes;
    this.#borrow = borrow;
    this.#values = values;
  }

  has(variable: Variable): boolean {
    return this.#values.has(variable);
  }

  read(variable: Variable): unknown {
    this.onRead?.(variable);
    const value = this.#values.get(variable);
    if (value !== undefined || this.has(variable)) return value;
    if (!this.#lifetimes.includes(variable.lifetime)) return this.#borrow(variable);
    this.#setUp(variable);
    return this.#values.get(variable);
  }

  write(variable: Variable, value: unknown): void {
    if (variable.lifetime === 'constant') {
      if (this.running?.declaresMachine) return;
      throw new TypeError(`${variable.name} is a constant; assign a field instead`);
    }
    // The set-up must not overwrite the value later.
    this.read(variable);
    this.#values.set(variable, value);
  }

  #setUp({ declaration, lastingSetup, setup }: Variable): void {
    const statements = this.#lifetimes.includes('kept') ? lastingSetup : setup;
    if (statements.length === 0) return;
    // Within its set-up, a function may be used above its declaration, and a `let` before its first assignment.
    if (this.#started.has(statements[0]!)) return declaration && this.#run(declaration);
    try {
      for (const statement of statements) this.#run(statement);
    } catch (thrown) {
      // The call may catch the error. Its next use must then start again, and not find half of the set-up.
      for (const statement of statements) {
        this.#started.delete(statement);
        for (const variable of statement.assigned) this.#values.delete(variable);
      }
      throw thrown;
    }
  }

  #run(statement: Statement): void {
    if (this.#started.has(statement)) return;
    this.#started.add(statement);
    const outer = this.running;
    this.running = statement;
    try {
      const values = statement.run();
      statement.declared.forEach((variable, at) => this.#values.set(variable, values![at]));
    } finally {
      this.running = outer;
    }
  }
}
