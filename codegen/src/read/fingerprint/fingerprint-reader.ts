/**
 * # Fingerprints
 *
 * Hashes each part of a machine that can affect its state, with all code that the part reaches. A change that
 * went unnoticed would rewrite history, and a needless one only costs a release. So in doubt, code counts as
 * reached: all of a helper class, all files of a package, all statements with effects in a file.
 *
 * - `unit.ts` hashes one declaration, as `syntax.ts` spells it, and lists those that it refers to.
 * - `bindings.ts` follows imports, `members.ts` follows `this`, and `modules.ts` hashes code without sources.
 * - `index-declarations.ts` reads the options of indexes, which are parts of their own.
 * - `loading.ts` finds code that changes a variable before any command runs.
 */
import {
  hashSource,
  INDEX_PART,
  PARTITIONED_PART,
  toTableIndexPart,
  type Link,
} from 'decoraft/internal/protocol';
import { isAbsolute } from 'pathe';
import { type Project, ts } from 'ts-morph';
import { digest } from '../../digest.js';
import { GENERATED_MARK } from '../../emit/source-text.js';
import {
  type CodeModel,
  getFirstName,
  isIndexMember,
  type MachineModel,
  type MemberModel,
  type Misuse,
} from '../../model.js';
import type { ClassChain } from '../class-chain.js';
import { readIndexes } from '../table-reader.js';
import { Bindings } from './bindings.js';
import { hasListAsEntityKey, hasListAsRowKey, listOptions, readIndexOptions } from './index-declarations.js';
import { isMutable, listLoadSteps } from './loading.js';
import { getName, isStatic, Members } from './members.js';
import { OpaqueModules } from './modules.js';
import { hasEffects, unwrap } from './syntax.js';
import { Unit, type UnitContext } from './unit.js';

/** The empty name stands for the constructor. */
const HOOKS_WITHOUT_REF = ['', 'migrate', 'migrateRows'];

/** The members that a node uses in Decoraft's own machines without rollback. */
const BUILT_IN_HOOKS = ['$rebuildIndexes', '$shallowCollections', '$commandsThatClaim'];

export const NO_CODE: CodeModel = {
  fingerprint: {},
  migrate: { hash: '', names: new Set() },
  indexed: {},
  queries: '',
  defers: [],
  links: [],
  receiverNames: [],
  misuses: [],
  misnamedCalls: [],
  serviceUses: [],
  takesArguments: false,
  sources: {},
  packages: new Set(),
  faults: [],
};

const NO_MODULES = { read: () => ({ hash: '', sources: {}, packages: [], fault: undefined }) };

type Machine = Pick<MachineModel, 'members' | 'name' | 'runtime' | 'state'>;

/** Some code, with all units that it reaches. */
interface Closure {
  readonly hash: string;
  readonly units: readonly Unit[];
  /** The fields of the machine among them. */
  readonly fields: readonly string[];
}

export class FingerprintReader {
  readonly #project: Project;
  readonly #modules: OpaqueModules;

  constructor(project: Project) {
    this.#project = project;
    this.#modules = new OpaqueModules(project);
  }

  read({ classes }: ClassChain, machine: Machine): CodeModel {
    const members = new Members(
      classes.map(({ compilerNode }) => compilerNode),
      machine,
    );
    const bindings = new Bindings(
      this.#project.getTypeChecker().compilerObject,
      isAbsolute(machine.runtime.machine),
    );
    const context = { bindings, members, options: this.#project.getCompilerOptions() };
    const writers = new Graph({ ...context, modules: NO_MODULES }).listWriters();
    const graph = new Graph({ ...context, modules: this.#modules }, writers);
    const parts = listParts(machine, members, graph);
    const migrate = graph.close([...members.find('migrate'), ...members.find('migrateRows')]);
    const units = [...new Set([...parts.values(), migrate].flatMap((closure) => closure.units))];
    const modules = units.flatMap((unit) => unit.modules);
    const whole = closeClass(members, graph);
    const allUnits = [...units, ...whole.units];
    const packages = new Set([
      ...[...allUnits, ...modules].flatMap((each) => [...each.packages]),
      ...graph.bases.packages,
    ]);
    const files = new Set([
      ...members.classes.map((node) => node.getSourceFile()),
      ...allUnits.flatMap((unit) => [...unit.files]),
    ]);
    const sources = [...files]
      .filter(({ text }) => !text.startsWith(GENERATED_MARK))
      .map(({ fileName, text }) => [fileName, hashSource(text)]);
    const indexes = readIndexDeclarations(machine, members, bindings.checker);
    const partitions = readPartitions(members);
    const links = listLinks(units, whole.units);
    return {
      fingerprint: {
        ...Object.fromEntries([...parts.keys()].toSorted().map((name) => [name, parts.get(name)!.hash])),
        ...indexes.parts,
        ...partitions.parts,
      },
      links,
      receiverNames: [...new Set(allUnits.flatMap(({ receiverNames }) => receiverNames))].toSorted(),
      misuses: [
        ...indexes.misuses,
        ...partitions.misuses,
        ...(links.length > 0 ? findMisplacedRefs(machine, members, graph) : []),
      ],
      misnamedCalls: allUnits.flatMap(({ misnamedCalls }) => misnamedCalls),
      migrate: { hash: migrate.hash, names: new Set(migrate.units.flatMap(({ names }) => [...names])) },
      indexed: Object.fromEntries(
        [...parts].flatMap(([name, { fields }]) => (name.startsWith(INDEX_PART) ? [[name, fields]] : [])),
      ),
      queries: whole.hash,
      defers: [...new Set(units.flatMap(({ defers }) => defers))].toSorted(),
      serviceUses: units.flatMap(({ serviceUses }) => serviceUses),
      takesArguments: (members.all.find(ts.isConstructorDeclaration)?.parameters.length ?? 0) > 0,
      sources: Object.fromEntries([
        ...sources,
        ...allUnits.flatMap((unit) => unit.modules).flatMap((module) => Object.entries(module.sources)),
      ]),
      packages,
      faults: [...new Set(modules.flatMap(({ fault }) => fault ?? []))],
    };
  }
}

/** A part that an earlier fingerprint lacks is an addition, so all that acts on its own is in `hooks`. */
function listParts(
  { members: operations, state }: Machine,
  members: Members,
  graph: Graph,
): ReadonlyMap<string, Closure> {
  const commands = operations.filter(({ decorators }) => decorators[0]?.name === 'cmd');
  const fields = state.fields.map(({ name }) => name);
  // These initial values depend on their order, and may change other fields.
  const initializers = members.all.filter(
    (node) => ts.isPropertyDeclaration(node) && !isStatic(node) && usesThis(node),
  );
  const rollback = members.find('$withoutRollback').filter(({ parent }) => parent === members.classes[0]);
  const decorators = members.classes.flatMap((node) => ts.getDecorators(node) ?? []);
  const cleanups = [...members.find('sessionEnded'), ...members.find('beforeErasure')];
  const hooks = [...BUILT_IN_HOOKS.map((name) => members.find(name)), cleanups, members.find('')];
  const access = listAccessCode(members, graph);
  const waking = [members.find(''), initializers, decorators];
  const setup = [...members.find(''), ...decorators, ...graph.listMixins()];
  return new Map([
    // Also a part of its own, so that reports name it.
    ...(access.length > 0 ? [['access', graph.close(...access)] as const] : []),
    ...commands.map(
      (command) =>
        [`command ${getFirstName(command)}`, closeCommand(command, members, graph, setup)] as const,
    ),
    ...operations
      .filter(isIndexMember)
      .map(({ name }) => [INDEX_PART + name, graph.close(members.find(name), ...waking)] as const),
    ...fields.map((name) => [`field ${name}`, graph.close(members.find(name))] as const),
    ...state.fields.flatMap(({ isTable, name }) => (isTable ? listTableParts(name, members, graph) : [])),
    ['hooks', graph.close(...hooks, initializers, rollback, decorators, graph.listMixins(), ...access)],
  ]);
}

/** A run finds its class by this part alone, so that of a workflow includes the code that sets the class up. */
function closeCommand(
  { decorators, name }: MemberModel,
  members: Members,
  graph: Graph,
  setup: readonly ts.Node[],
): Closure {
  if (decorators[0]?.alias !== 'workflow') return graph.close(members.find(name));
  const fields = members.all.filter((node) => ts.isPropertyDeclaration(node) && !isStatic(node));
  const closure = graph.close([...members.find('run'), ...members.find('retentionMs'), ...setup, ...fields]);
  // A run copies all fields to its entity by name, also those that `run` never uses. Units omit their names.
  return fields.length === 0 ? closure : { ...closure, hash: digest(closure.hash, fields.map(getName)) };
}

/** A node builds an index again when its part changes. */
function listTableParts(
  table: string,
  members: Members,
  graph: Graph,
): readonly (readonly [string, Closure])[] {
  const indexes = findTableIndexes(table, members);
  return Array.from(indexes, ([name, node]) => [toTableIndexPart(table, name), graph.close([node])]);
}

function findTableIndexes(table: string, members: Members): ReadonlyMap<string, ts.Node> {
  const call = members.find(table).find(ts.isPropertyDeclaration)?.initializer;
  return (call && ts.isCallExpression(call) && readIndexes(call)) || new Map();
}

/** Returns `static access`, and the members that it may use: it receives the machine as an argument. */
function listAccessCode(members: Members, graph: Graph): readonly (readonly ts.Node[])[] {
  const code = new Set(members.find('access').filter(isStatic));
  for (const node of code) {
    const names = graph.close([node]).units.flatMap((unit) => [...unit.names]);
    const used = names.includes('*')
      ? members.listReachable(() => true)
      : names.flatMap((name) => members.find(name));
    for (const member of used) code.add(member);
  }
  return Array.from(code, (node) => [node]);
}

function usesThis(node: ts.Node): boolean {
  return node.kind === ts.SyntaxKind.ThisKeyword || ts.forEachChild(node, usesThis) === true;
}

/** A node runs the whole class from its release, so every member and every option of a decorator counts. */
function closeClass(members: Members, graph: Graph): Closure {
  const names = [...new Set(members.all.map(getName))].toSorted();
  const roots = names.map((name) => members.find(name).flatMap((node) => [node, ...listOptions(node)]));
  const closure = graph.close(...roots, ...graph.listLibrarySetup().map((node) => [node]));
  return { ...closure, hash: digest(members.className, names, closure.hash) };
}

/** Returns each link once. It is logged if any code that can affect the state makes the call. */
function listLinks(logged: readonly Unit[], all: readonly Unit[]): CodeModel['links'] {
  const links = new Map<string, Link>();
  for (const unit of [...all, ...logged])
    for (const link of unit.links)
      links.set(`${link.receiver}.${link.method}`, { ...link, isLogged: logged.includes(unit) });
  return [...links.values()];
}

/** Returns the members that use `ref`, although replicas run them at different moments. */
function findMisplacedRefs(
  { members: operations, state }: Machine,
  members: Members,
  graph: Graph,
): readonly Misuse[] {
  const names = [
    ...HOOKS_WITHOUT_REF,
    ...(members.isWorkflow ? ['run'] : []),
    ...operations.filter(isIndexMember).map(({ name }) => name),
    ...state.fields.map(({ name }) => name),
  ];
  return names
    .filter((name) => graph.close(members.find(name)).units.some(({ links }) => links.length > 0))
    .map((name) => ({ code: 'ref-misplaced', member: name || 'constructor' }));
}

/** Returns the parts of the fingerprint for the options of all indexes, and the mistakes in their declarations. */
function readIndexDeclarations(
  { members: operations, state }: Machine,
  members: Members,
  checker: ts.TypeChecker,
) {
  const misuses: Misuse[] = [];
  const parts: Record<string, string> = {};
  for (const { name } of operations.filter(isIndexMember)) {
    const declarations = members.find(name);
    // An override without a decorator keeps the options.
    const decorated = declarations.find((node) => ts.canHaveDecorators(node) && ts.getDecorators(node));
    const options = decorated ? readIndexOptions(name, decorated, checker) : {};
    Object.assign(parts, options);
    if (!options) misuses.push({ code: 'index-option', member: name });
    if (declarations.some((node) => hasListAsEntityKey(node, checker)))
      misuses.push({ code: 'index-key-list', member: name });
  }
  for (const { name: table } of state.fields.filter(({ isTable }) => isTable))
    for (const [name, node] of findTableIndexes(table, members))
      if (hasListAsRowKey(node, checker))
        misuses.push({ code: 'index-key-list', member: `${table}.${name}` });
  return { misuses, parts };
}

/** The same for `static partitioned`. The declaration of a subclass hides that of its base. */
function readPartitions(members: Members) {
  const declaration = members.find(PARTITIONED_PART).find(isStatic);
  const value = declaration && ts.isPropertyDeclaration(declaration) ? declaration.initializer : undefined;
  const text = declaration ? value && unwrap(value).getText() : 'false';
  const isLiteral = text === 'true' || text === 'false';
  const misuses: Misuse[] = isLiteral ? [] : [{ code: 'partitioned-literal', member: PARTITIONED_PART }];
  return { misuses, parts: text === 'true' ? { [PARTITIONED_PART]: text } : undefined };
}

/** Code that runs at load time, with the variables that it reaches. */
interface Writer {
  readonly node: ts.Node;
  readonly variables: readonly ts.Node[];
}

/** The units of one machine, and the references between them. */
class Graph {
  /** The imports that lead to the base classes. */
  readonly bases = { files: new Set<ts.SourceFile>(), packages: new Set<string>() };
  readonly #context: UnitContext;
  readonly #units = new Map<ts.Node, Unit>();
  readonly #writers: readonly Writer[];

  constructor(context: UnitContext, writers: readonly Writer[] = []) {
    this.#context = context;
    this.#writers = writers;
  }

  listWriters(): readonly Writer[] {
    const { bindings, members } = this.#context;
    const steps = listLoadSteps(members.classes[0]!.getSourceFile(), bindings);
    return steps
      .filter((node) => !members.isClass(node))
      .map((node) => {
        // The statements of an imported file are steps of their own.
        if (ts.isImportDeclaration(node)) return { node, variables: [] };
        const reached = new Set([node]);
        for (const each of reached) for (const next of this.#getUnit(each).references) reached.add(next);
        return { node, variables: [...reached].slice(1).filter((each) => isMutable(each, bindings.checker)) };
      });
  }

  /** Returns the code that uses a package at load time. It may change a setting of any package. */
  listLibrarySetup(): readonly ts.Node[] {
    const steps = this.#writers.map(({ node }) => node);
    return steps.filter((node) => this.close([node]).units.some(({ modules }) => modules.length > 0));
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
      const unit = this.#getUnit(node);
      units.push(unit);
      rows.push(unit.hash, unit.references.map(reach));
      for (const file of unit.files) file.statements.filter(hasEffects).forEach(reach);
      if (units.length < numbers.size) continue;
      rows.push(this.#listLeaked(units).map((member) => [getName(member), reach(member)]));
      for (const writer of this.#writers)
        if (writer.variables.some((variable) => numbers.has(variable))) rows.push(reach(writer.node));
    }
    if (units.some(({ readsFunctionName }) => readsFunctionName))
      rows.push(
        this.#context.members.className,
        units.map(({ variableNames }) => variableNames),
      );
    const fields = [...numbers.keys()].filter(ts.isPropertyDeclaration).map(getName);
    return { hash: digest(rows), units, fields };
  }

  #listLeaked(units: readonly Unit[]): readonly ts.ClassElement[] {
    if (!units.some(({ leaksMachine }) => leaksMachine)) return [];
    return this.#context.members.listReachable((name) =>
      units.some(({ names }) => names.has(name) || names.has('*')),
    );
  }

  #getUnit(node: ts.Node): Unit {
    if (!this.#units.has(node)) this.#units.set(node, new Unit(node, this.#context));
    return this.#units.get(node)!;
  }
}
