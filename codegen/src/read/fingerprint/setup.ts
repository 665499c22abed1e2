/**
 * The code that runs while an application loads. All its classes share their modules, so `dayjs.extend(utc)` or
 * `RATES.set('EUR', 1)` also acts on a class that does not import the file of that statement.
 */
import { ts } from 'ts-morph';
import { digest } from '../../digest.js';
import { isKeptLoaded } from '../../modules/statements.js';
import { isErased } from './bindings.js';
import { mayChangeOthers } from './effects.js';
import { type Closure, EVERYTHING, getTarget, Graph, type Writer } from './graph.js';
import { isMutable, listLoadedFiles, listLoadSteps } from './loading.js';
import { spell } from './syntax.js';
import type { UnitContext } from './unit.js';

/** The part of the loading that the release of one machine must cover, even if the machine does not depend on it. */
export interface OwnSetup {
  readonly steps: readonly ts.Node[];
  /** The statements with the comment `decoraft-keep-loaded`. */
  readonly kept: readonly ts.Statement[];
}

export class Setup {
  /** In the order in which they run. */
  readonly writers: readonly Writer[];
  readonly #context: UnitContext;
  readonly #graph: Graph;
  readonly #classes: ReadonlySet<ts.Node>;
  readonly #machineFiles: readonly ts.SourceFile[];
  /** The steps of each file, in the order of loading. */
  readonly #steps = new Map<ts.SourceFile, readonly ts.Node[]>();
  readonly #closures = new Map<ts.Node, Closure>();

  /**
   * @param chains Each machine, followed by its base classes.
   * @param context Has no members: a step is the same for all machines.
   */
  constructor(chains: readonly (readonly ts.Node[])[], context: UnitContext) {
    this.#context = context;
    this.#graph = new Graph(context);
    this.#classes = new Set(chains.flat());
    this.#machineFiles = chains.map(([machine]) => machine!.getSourceFile());
    const seen = new Set<ts.SourceFile>();
    for (const file of this.#machineFiles.flatMap((each) => listLoadedFiles(each, context, seen)))
      this.#steps.set(file, listLoadSteps(file, this.#classes, context));
    this.writers = [...this.#steps.values()].flat().flatMap((step) => this.#toWriter(step) ?? []);
  }

  /** Describes all by which this project may change the fingerprint of a class whose imports are unchanged. */
  describe(): string {
    return digest(
      this.#machineFiles.map(({ fileName }) => fileName),
      this.writers.map(({ earlierFiles, hash, libraries, node, variables }) => [
        node.getSourceFile().fileName,
        hash,
        variables,
        libraries,
        earlierFiles,
      ]),
    );
  }

  /** Leaves out the files of other machines, so that an edit there does not change the hashes of all importers. */
  readOwn(source: ts.SourceFile): OwnSetup {
    const others = new Set(this.#machineFiles.filter((file) => file !== source));
    const files = listLoadedFiles(source, this.#context, others);
    return {
      steps: files.flatMap((file) => this.#steps.get(file) ?? []),
      kept: files.flatMap((file) => file.statements.filter((node) => !isErased(node) && isKeptLoaded(node))),
    };
  }

  close(step: ts.Node): Closure {
    if (!this.#closures.has(step)) this.#closures.set(step, this.#graph.close([step]));
    return this.#closures.get(step)!;
  }

  #toWriter(node: ts.Node): Writer | undefined {
    const isValue =
      ts.isVariableDeclaration(node) || ts.isPropertyDeclaration(node) || ts.isExportAssignment(node);
    if (isValue && !mayChangeOthers(node, this.#context)) return undefined;
    const { checker } = this.#context.bindings;
    const variables = new Set<string>();
    const libraries = new Set<string>();
    const reached = new Set([node]);
    for (const each of reached) {
      if (each !== node && isMutable(each, checker)) variables.add(getTarget(each));
      // Code that passes a machine class around does not run its methods.
      if (this.#classes.has(each)) continue;
      const unit = this.#graph.getUnit(each);
      for (const next of unit.references) reached.add(next);
      for (const patched of unit.patched) variables.add(getTarget(patched));
      for (const name of unit.modules.flatMap((module) => module.libraries)) libraries.add(name);
      if (unit.patchesGlobal) libraries.add(EVERYTHING);
    }
    if (variables.size + libraries.size === 0) return undefined;
    const files = [...this.#steps.keys()];
    const earlierFiles = files.slice(0, files.indexOf(node.getSourceFile())).map(({ fileName }) => fileName);
    const { hash } = this.close(node);
    return { node, checker, hash, variables: [...variables], libraries: [...libraries], earlierFiles };
  }
}

/** Describes what a statement with the comment `decoraft-keep-loaded` keeps, without its code. */
export function describeKept(node: ts.Statement): unknown {
  if (ts.isVariableStatement(node)) return node.declarationList.declarations.map(({ name }) => spell(name));
  const { moduleSpecifier, name } = node as { moduleSpecifier?: ts.Node; name?: ts.Node };
  return spell(moduleSpecifier ?? name ?? node);
}
