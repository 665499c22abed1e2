/**
 * Runs all statements of a release once, in the order of JavaScript, and records what each does to the variables.
 * The record only depends on the code, so it is the same on all replicas.
 */
import { createFixedSources, type Sources } from '../realm/sources.js';
import { type Contents, isMachineClass, isPrimitive, readContents } from './contents.js';
import type { Statement, Values, Variable } from './variables.js';

/** The record of one statement. */
export interface Trace {
  readonly statement: Statement;
  /** The variables that it has read, and those from which their values were made. It may have changed any. */
  readonly reached: Set<Variable>;
  /** The variables that it has declared or assigned. */
  readonly assigned: Set<Variable>;
  /** Whether it has run a statement such as `dayjs.extend(utc)`, perhaps within a function. */
  hasEffects: boolean;
  hasDrawnSecret: boolean;
}

interface Running {
  readonly trace: Trace;
  /** The parts of each reached variable before the statement could change them. */
  readonly before: Map<Variable, Contents['parts']>;
}

/**
 * Returns the sources for code that loads once for all calls. Libraries such as cuid2 need `crypto` while they load,
 * so it works, but its bytes are not secret.
 */
export function createLoadingSources(onSecret?: () => void): Sources {
  const sources = createFixedSources(0);
  const fillSecret = (bytes: Uint8Array): void => {
    onSecret?.();
    bytes.set(bytes.map(() => sources.random() * 256));
  };
  return { ...sources, fillSecret };
}

export class FirstEvaluation implements Values {
  readonly values = new Map<Variable, unknown>();
  /** In the order in which the statements have ended. */
  readonly traces: Trace[] = [];
  readonly sources = createLoadingSources(() => (this.#running!.trace.hasDrawnSecret = true));
  readonly #origins = new Map<Variable, Trace[]>();
  readonly #started = new Set<Statement>();
  #running: Running | undefined;

  /** Does nothing for a statement that has run already, because an earlier one has needed it. */
  run(statement: Statement): void {
    if (this.#started.has(statement)) return;
    this.#started.add(statement);
    const outer = this.#running;
    const { before, trace } = (this.#running = { trace: createTrace(statement), before: new Map() });
    try {
      const values = statement.run();
      statement.declared.forEach((variable, at) => this.write(variable, values![at]));
    } finally {
      this.#running = outer;
    }
    for (const [variable, parts] of before)
      if (!areIdentical(parts, this.readContents(variable).parts)) this.#addOrigin(variable, trace);
    statement.position = this.traces.push(trace);
  }

  read(variable: Variable): unknown {
    const { declaration, name } = variable;
    // A function may be used above its declaration.
    if (declaration) this.run(declaration);
    if (declaration && !this.values.has(variable))
      throw new ReferenceError(`${name} is used before it has a value; look for a cycle of imports`);
    const running = this.#running!;
    running.trace.statement.used.add(variable);
    this.#reach(variable, running);
    return this.values.get(variable);
  }

  write(variable: Variable, value: unknown): void {
    const { trace } = this.#running!;
    this.values.set(variable, value);
    trace.assigned.add(variable);
    trace.statement.used.add(variable);
    this.#addOrigin(variable, trace);
  }

  noteEffect(): void {
    this.#running!.trace.hasEffects = true;
  }

  /** Returns the statements that have declared, assigned or visibly changed a variable. */
  listOrigins(variable: Variable): readonly Trace[] {
    return this.#origins.get(variable) ?? [];
  }

  readContents(variable: Variable): Contents {
    return readContents(this.values.get(variable), variable.declaration?.kind === 'function');
  }

  #addOrigin(variable: Variable, trace: Trace): void {
    const origins = this.listOrigins(variable);
    if (!origins.includes(trace)) this.#origins.set(variable, [...origins, trace]);
  }

  #reach(variable: Variable, running: Running): void {
    const { before, trace } = running;
    if (trace.reached.has(variable)) return;
    trace.reached.add(variable);
    if (trace.statement.hasCalls) before.set(variable, this.readContents(variable).parts);
    const value = this.values.get(variable);
    if (isPrimitive(value) || isMachineClass(value)) return;
    for (const { reached, statement } of this.listOrigins(variable))
      if (statement.kind !== 'library') for (const source of reached) this.#reach(source, running);
  }
}

function createTrace(statement: Statement): Trace {
  return {
    statement,
    reached: new Set(),
    assigned: new Set(),
    hasEffects: statement.kind === 'effect',
    hasDrawnSecret: false,
  };
}

function areIdentical(one: readonly unknown[], other: readonly unknown[]): boolean {
  return one.length === other.length && one.every((part, at) => Object.is(part, other[at]));
}
