/**
 * Keeps the models of classes from one run of the generator to the next. Models are plain data, so they outlive
 * the compiler's state.
 *
 * A machine depends on the whole text of the files whose code it runs. From its other imports, such as the
 * receivers of `ref`, it only takes types, so it depends on their outlines. Classes that call each other import
 * most of an application, and yet an edit inside one command reads one file again.
 */
import { ts } from 'ts-morph';
import { hasHeader } from '../emit/source-text.js';
import type { ClassModel } from '../model.js';
import type { UserProject } from '../user-project.js';
import { isEmitted } from './fingerprint/loading.js';

interface Version {
  readonly text: string;
  /** The text without the bodies from which the compiler infers no type. */
  readonly outline: string;
  /** The paths that its imports lead to. */
  readonly imports: string;
}

interface Entry {
  readonly classes: readonly ClassModel[];
  /** By path. */
  readonly versions: ReadonlyMap<string, Version>;
}

export interface Reads {
  all(): readonly ClassModel[];
  /** Repeats the only analysis that searches all code of all imports. */
  purity(known: ClassModel): ClassModel;
}

export class ClassCache {
  readonly #user: UserProject;
  /** By the path of the source. */
  readonly #entries = new Map<string, Entry>();
  #context = '';
  #versions: ReadonlyMap<string, Version> = new Map();
  /** The paths of the files that affect all sources. */
  #shared: readonly string[] = [];

  constructor(user: UserProject) {
    this.#user = user;
  }

  /** @param context Describes all else that a model depends on. Another value empties the cache. */
  startRun(sources: readonly ts.SourceFile[], context: string): void {
    if (context !== this.#context) this.#entries.clear();
    this.#context = context;
    const inputs = this.#user.inputs();
    this.#versions = new Map(inputs.map((file) => [file.fileName, this.#readVersion(file)]));
    const reached = new Set(sources.flatMap((source) => this.#user.listReached(source)));
    this.#shared = inputs
      .filter((file) => !reached.has(file) || declaresGlobals(file))
      .flatMap((file) => this.#user.listReached(file))
      .map(({ fileName }) => fileName);
  }

  getClasses(source: ts.SourceFile, reads: Reads): readonly ClassModel[] {
    const known = this.#entries.get(source.fileName);
    const classes = known ? this.#update(source, known, reads) : reads.all();
    this.#entries.set(source.fileName, { classes, versions: this.#selectVersions(source, classes) });
    return classes;
  }

  #update(source: ts.SourceFile, { classes, versions }: Entry, reads: Reads): readonly ClassModel[] {
    const current = this.#selectVersions(source, classes);
    if (current.size !== versions.size) return reads.all();
    let isEdited = false;
    for (const [path, { imports, outline, text }] of current) {
      const before = versions.get(path);
      if (before?.imports !== imports) return reads.all();
      if (before.text === text) continue;
      const isUsed = path === source.fileName || classes.some((model) => needsText(model, path));
      if (isUsed || before.outline !== outline) return reads.all();
      isEdited = true;
    }
    return isEdited ? classes.map((model) => reads.purity(model)) : classes;
  }

  #selectVersions(source: ts.SourceFile, classes: readonly ClassModel[]): Entry['versions'] {
    const paths = new Set([
      ...this.#user.listReached(source).map(({ fileName }) => fileName),
      ...this.#shared,
      ...classes.flatMap((model) => (model.kind === 'machine' ? Object.keys(model.code.sources) : [])),
    ]);
    return new Map([...this.#versions].filter(([path]) => paths.has(path)));
  }

  #readVersion(file: ts.SourceFile): Version {
    const known = this.#versions.get(file.fileName);
    const outline = known?.text === file.text ? known.outline : readOutline(file);
    return { text: file.text, outline, imports: this.#user.listImports(file).toSorted().join() };
  }
}

function declaresGlobals(file: ts.SourceFile): boolean {
  return !ts.isExternalModule(file) || /\bdeclare\s+(global|module)\b/.test(file.text);
}

/** Only a machine with a fingerprint lists the files of its code. */
function needsText(model: ClassModel, path: string): boolean {
  return model.kind !== 'machine' || !model.extendsBase || path in model.code.sources;
}

function readOutline(file: ts.SourceFile): string {
  // In JavaScript, an assignment inside a method declares a property.
  if (!/\.[cm]?tsx?$/.test(file.fileName)) return file.text;
  const isRegistration = /\.operations\.\w+$/.test(file.fileName) && hasHeader(file.text);
  const kept: string[] = [];
  let start = 0;
  const visit = (node: ts.Node): void => {
    // The objects of a registration hold hashes, which change with each edit of its class.
    const isOmitted = isRegistration ? ts.isObjectLiteralExpression(node) : isBodyWithoutTypes(node);
    if (!isOmitted) return ts.forEachChild(node, visit);
    kept.push(file.text.slice(start, node.pos));
    start = node.end;
  };
  ts.forEachChild(file, visit);
  // An import only loads its file if some code uses it.
  const emitted = file.statements.filter(ts.isImportDeclaration).map((node) => isEmitted(node, {}));
  return [...kept, file.text.slice(start), emitted].join('{}');
}

/** Whether a node is the body of a function from which the compiler infers nothing. */
function isBodyWithoutTypes(node: ts.Node): boolean {
  const { parent } = node;
  const isMethod = ts.isMethodDeclaration(parent) && ts.isClassLike(parent.parent);
  if (!ts.isBlock(node) || !(isMethod || ts.isFunctionDeclaration(parent))) return false;
  return parent.type !== undefined || !producesValue(node);
}

function producesValue(node: ts.Node): boolean {
  if (ts.isReturnStatement(node)) return node.expression !== undefined;
  return ts.isYieldExpression(node) || ts.forEachChild(node, producesValue) === true;
}
