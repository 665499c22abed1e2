import { ts } from 'ts-morph';
import { digest } from '../../digest.js';
import { getFunction } from '../purity/syntax.js';
import { getName, isStatic } from './members.js';
import { findTopLevel, hasEffects } from './syntax.js';
import { Unit, type UnitContext } from './unit.js';

/** Some code, with all units that it reaches. */
export interface Closure {
  readonly hash: string;
  readonly units: readonly Unit[];
  /** The roots of these units. */
  readonly nodes: ReadonlySet<ts.Node>;
}

/** Code that runs at load time, with all that it may change. */
export interface Writer {
  readonly node: ts.Node;
  /** The checker of its project. No other can read the node. */
  readonly checker: ts.TypeChecker;
  /** Covers the code that it reaches. */
  readonly hash: string;
  /** See {@link getTarget}. */
  readonly variables: readonly string[];
  /** See `OpaqueModule.libraries`. */
  readonly libraries: readonly string[];
  /** The paths of the files that have loaded before its own. */
  readonly earlierFiles: readonly string[];
}

/** Stands for the globals in {@link Writer.libraries}. Any code may use them. */
export const EVERYTHING = '*';

/** Returns a name for a declaration that is the same in all projects. A static member counts as its class. */
export function getTarget(node: ts.Node): string {
  const { name } = findTopLevel(node) as ts.NamedDeclaration;
  return `${node.getSourceFile().fileName} ${name?.getText() ?? 'default'}`;
}

/** The units of one machine or of the set-up, and the references between them. */
export class Graph {
  /** The imports that lead to the base classes. */
  readonly bases = { files: new Set<ts.SourceFile>(), packages: new Set<string>() };
  readonly #context: UnitContext;
  readonly #units = new Map<ts.Node, Unit>();
  readonly #writers: readonly Writer[];

  constructor(context: UnitContext, writers: readonly Writer[] = []) {
    this.#context = context;
    this.#writers = writers;
  }

  /** Returns the `extends` expressions that do more than name a class with sources. */
  listMixins(): readonly ts.Node[] {
    const { bindings, members } = this.#context;
    const clauses = members.classes
      .filter((node) => !node.getSourceFile().isDeclarationFile)
      .flatMap(({ heritageClauses = [] }) => heritageClauses);
    return clauses
      .filter(({ token }) => token === ts.SyntaxKind.ExtendsKeyword)
      .flatMap(({ types }) => types)
      .filter(({ expression }) => {
        const base = bindings.resolve(expression, this.bases);
        return base?.kind === 'source' ? !members.isClass(base.declarations[0]!) : base?.kind !== 'decoraft';
      });
  }

  /** Numbers the units in the order in which they are reached, so that their names and files do not matter. */
  close(...roots: readonly (readonly ts.Node[])[]): Closure {
    const numbers = new Map<ts.Node, number>();
    const reach = (node: ts.Node): number => numbers.get(node) ?? numbers.set(node, numbers.size).size - 1;
    const rows: unknown[] = roots.map((nodes) => nodes.map(reach));
    const units: Unit[] = [];
    for (const node of numbers.keys()) {
      const unit = this.getUnit(node);
      units.push(unit);
      rows.push(unit.hash, unit.references.map(reach));
      for (const file of unit.files) file.statements.filter(hasEffects).forEach(reach);
      if (units.length < numbers.size) continue;
      rows.push(this.#listLeaked(units).map((member) => [getName(member), reach(member)]));
      for (const writer of this.#listWriters([...numbers.keys()]).entered) rows.push(reach(writer.node));
    }
    rows.push(...this.#describeSetup([...numbers.keys()]));
    if (units.some(({ readsFunctionName }) => readsFunctionName))
      rows.push(
        this.#context.members.className,
        units.map(({ variableNames }) => variableNames),
      );
    return { hash: digest(rows), units, nodes: new Set(numbers.keys()) };
  }

  /**
   * Returns `all` writers that may affect some units, in their order. A closure has `entered` those that change its
   * variables, because they may store functions there, which then use the machine.
   */
  #listWriters(nodes: readonly ts.Node[]) {
    const declarations = nodes.filter((node) => findTopLevel(node) === node || isStatic(node));
    const variables = new Set(declarations.map(getTarget));
    const libraries = nodes
      .flatMap((node) => this.getUnit(node).modules)
      .flatMap((module) => module.libraries);
    const found = new Set<Writer>();
    const used = new Set([EVERYTHING, ...variables, ...libraries]);
    for (const target of used)
      for (const writer of this.#writers) {
        if (!writer.variables.includes(target) && !writer.libraries.includes(target)) continue;
        found.add(writer);
        for (const next of [...writer.variables, ...writer.libraries]) used.add(next);
      }
    const all = this.#writers.filter((writer) => found.has(writer));
    const readable = all.filter(({ checker }) => checker === this.#context.bindings.checker);
    return {
      all,
      entered: readable.filter((writer) => writer.variables.some((name) => variables.has(name))),
    };
  }

  /** Describes the writers of a closure, and which of its computed constants have their values before each runs. */
  #describeSetup(nodes: readonly ts.Node[]): readonly unknown[] {
    const constants = nodes.filter(ts.isVariableDeclaration).filter((node) => !getFunction(node));
    return this.#listWriters(nodes).all.map(({ earlierFiles, hash, node }) => [
      nodes.includes(node) ? nodes.indexOf(node) : hash,
      constants.map((constant) => {
        const { modules, references } = this.getUnit(constant);
        if (modules.length + references.length === 0) return true;
        const { fileName } = constant.getSourceFile();
        return fileName === node.getSourceFile().fileName
          ? constant.pos < node.pos
          : earlierFiles.includes(fileName);
      }),
    ]);
  }

  #listLeaked(units: readonly Unit[]): readonly ts.ClassElement[] {
    if (!units.some(({ leaksMachine }) => leaksMachine)) return [];
    return this.#context.members.listReachable((name) =>
      units.some(({ names }) => names.has(name) || names.has('*')),
    );
  }

  getUnit(node: ts.Node): Unit {
    if (!this.#units.has(node)) this.#units.set(node, new Unit(node, this.#context));
    return this.#units.get(node)!;
  }
}
