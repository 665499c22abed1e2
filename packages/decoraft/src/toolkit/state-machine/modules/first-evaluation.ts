/**
 * Runs all statements of a release once, in the order of JavaScript, and records the variables that each uses.
 * The record only depends on the code, so it is the same on all replicas.
 */
import { areAlike, createProbeError, type ProbedInput } from '../realm/probes.js';
import type { Sources } from '../realm/sources.js';
import {
  areIdentical,
  isImmutable,
  isMachineClass,
  isPlainFunction,
  isPrimitive,
  listProperties,
} from './contents.js';
import type { Statement, Values, Variable } from './variables.js';

/**
 * Returns the sources for code that loads once for all calls. Libraries such as cuid2 need `crypto` while they load,
 * so it works, with the numbers of the probe.
 */
export function createLoadingSources(probe: Sources, onRead?: (input: ProbedInput) => void): Sources {
  const random = (): number => {
    onRead?.('random');
    return probe.random();
  };
  return {
    now() {
      onRead?.('clock');
      return probe.now();
    },
    random,
    fillSecret: (bytes) => bytes.set(bytes.map(() => random() * 256)),
    noteDate: (timeMs) => probe.noteDate?.(timeMs),
  };
}

export class FirstEvaluation implements Values {
  /** In the order in which the variables have received their first values. */
  readonly values = new Map<Variable, unknown>();
  readonly sources: Sources;
  /** In the order in which they have started. */
  #statements: Statement[] = [];
  readonly #started = new Set<Statement>();
  readonly #reassigned = new Set<Variable>();
  /** The properties that a value without other state had at the end of its declaration. */
  readonly #firstProperties = new Map<Variable, readonly unknown[]>();
  /** The variables among these that a statement has read, so that any later one may hold their values. */
  readonly #watched = new Set<Variable>();
  #running: Statement | undefined;

  constructor(probe: Sources) {
    this.sources = createLoadingSources(probe, (input) => {
      this.#running!.reads[input] ??= new Error('a read');
    });
  }

  /** The statements that a call may have to run again, in their order. */
  get statements(): readonly Statement[] {
    return this.#statements.filter(({ assigned, kind }) => kind !== 'literal' || assigned.size > 0);
  }

  get running(): Statement | undefined {
    return this.#running;
  }

  /** Does nothing for a statement that has run already, because an earlier one has needed it. */
  run(statement: Statement): void {
    if (this.#started.has(statement)) return;
    this.#started.add(statement);
    const count = this.#statements.push(statement);
    const outer = this.#running;
    if (statement.kind === 'member') statement.owner = outer;
    this.#running = statement;
    try {
      const values = statement.run();
      statement.declared.forEach((variable, at) => this.#declare(variable, values![at]));
    } finally {
      this.#running = outer;
    }
    if (statement.kind !== 'function') this.#forgetChanged(statement);
    statement.declaresMachine = [...statement.assigned].some((each) => isMachineClass(this.values.get(each)));
    if (!statement.declaresMachine) this.#absorbMembers(statement, count);
  }

  read(variable: Variable): unknown {
    const { declaration, name } = variable;
    // A function may be used above its declaration.
    if (declaration) this.run(declaration);
    if (declaration && !this.values.has(variable))
      throw new ReferenceError(`${name} is used before it has a value; look for a cycle of imports`);
    if (this.#firstProperties.get(variable)?.length) this.#watched.add(variable);
    if (!this.values.has(variable)) this.#assign(variable, undefined);
    this.#running!.used.add(variable);
    return this.values.get(variable);
  }

  write(variable: Variable, value: unknown): void {
    // The declaration of a function must not overwrite the value later.
    if (variable.declaration) this.run(variable.declaration);
    this.#reassigned.add(variable);
    this.#assign(variable, value);
  }

  /**
   * Compares the variables with those of the same code under another probe. Libraries may differ: each call loads them
   * again. So may the seed within an instance, such as a generator of IDs, which each call creates again.
   *
   * @throws TypeError With the first variable that differs.
   */
  assertAlike(other: FirstEvaluation, varied: ProbedInput, rules: number): void {
    const theirs = other.#listOwnValues();
    for (const [at, { statement, value, variable }] of this.#listOwnValues().entries())
      if (!areAlike(value, theirs[at]?.value, varied === 'clock', rules))
        throw createProbeError(`the top-level value ${variable.name}`, varied, statement.reads[varied]);
  }

  #listOwnValues() {
    return this.statements
      .filter(({ kind }) => kind !== 'library')
      .flatMap((statement) =>
        Array.from(statement.assigned, (variable) => ({
          statement,
          variable,
          value: this.values.get(variable),
        })),
      );
  }

  noteEffect(): void {
    this.#running!.hasEffects = true;
  }

  /** Whether any code has assigned a variable, other than by declaring it. */
  isReassigned(variable: Variable): boolean {
    return this.#reassigned.has(variable);
  }

  /** Whether a variable is a symbol, frozen data, or a function or enum that no statement has changed. */
  isStateless(variable: Variable): boolean {
    return this.#firstProperties.has(variable) && !this.isReassigned(variable);
  }

  /** Runs after each statement, because a later one may undo a change. */
  #forgetChanged({ declared, used }: Statement): void {
    const inputs = [...used].filter((variable) => !declared.includes(variable));
    const mayHoldOthers = (variable: Variable): boolean =>
      this.isReassigned(variable) || !(this.isStateless(variable) || isPrimitive(this.values.get(variable)));
    const reached = inputs.some(mayHoldOthers)
      ? this.#watched
      : inputs.filter((each) => this.#watched.has(each));
    for (const variable of reached) {
      const before = this.#firstProperties.get(variable)!;
      if (
        !this.isReassigned(variable) &&
        areIdentical(before, listProperties(this.values.get(variable) as object))
      )
        continue;
      this.#firstProperties.delete(variable);
      this.#watched.delete(variable);
    }
  }

  #declare(variable: Variable, value: unknown): void {
    const { kind } = this.#running!;
    this.#assign(variable, value);
    if (typeof value === 'symbol' || isImmutable(value)) this.#firstProperties.set(variable, []);
    else if (kind === 'enum' || (kind === 'function' && isPlainFunction(value)))
      this.#firstProperties.set(variable, listProperties(value as object));
  }

  #assign(variable: Variable, value: unknown): void {
    this.values.set(variable, value);
    this.#running!.assigned.add(variable);
    this.#running!.used.add(variable);
  }

  /** Each call declares an ordinary class again, with its decorators. So these are not statements of their own. */
  #absorbMembers(statement: Statement, start: number): void {
    const members = new Set(this.#statements.slice(start).filter(({ owner }) => owner === statement));
    if (members.size === 0) return;
    this.#statements = this.#statements.filter((each) => !members.has(each));
    for (const { declared, hasEffects, reads, used } of members) {
      for (const variable of declared) variable.makeConstant(this.values.get(variable));
      for (const variable of used) statement.used.add(variable);
      Object.assign(statement.reads, reads);
      statement.hasEffects ||= hasEffects;
    }
  }
}
