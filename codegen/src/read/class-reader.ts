import { compareText } from 'decoraft/internal/base';
import { isDeepStrictEqual } from 'node:util';
import { isAbsolute } from 'pathe';
import { type ClassDeclaration, Node, type SourceFile } from 'ts-morph';
import type { ClassModel } from '../model.js';
import type { UserProject } from '../user-project.js';
import {
  type BaseName,
  type ClassChain,
  getClassChain,
  getPublicMembers,
  type PublicMember,
  readAdmitsUsers,
  readBaseFault,
} from './class-chain.js';
import { DecoraftImports } from './decoraft-imports.js';
import { NO_EVOLUTION, readEvolution } from './evolution-reader.js';
import { FingerprintReader, NO_CODE } from './fingerprint/fingerprint-reader.js';
import type { Writer } from './fingerprint/graph.js';
import type { OpaqueModules } from './fingerprint/modules.js';
import type { Setup } from './fingerprint/setup.js';
import { MemberReader } from './member-reader.js';
import { NO_NAMING, readNaming } from './name-reader.js';
import { type Locate, locateFrom } from './positions.js';
import { PURE, PurityReader } from './purity/purity-reader.js';
import { NO_STATE, readSchedules, StateReader } from './state-reader.js';
import { Library, Origins } from './types/type-names.js';
import { TypeReader } from './types/type-reader.js';
import { readWorkflow, readWorkflowMembers } from './workflow-reader.js';

/** Reads decorated classes into plain models. Caches what it reads, so create a new one when files change. */
export class ClassReader {
  readonly #imports: DecoraftImports;
  readonly #library: Library;
  readonly #origins = new Origins();
  readonly #members: MemberReader;
  readonly #state: StateReader;
  readonly #purity: PurityReader;
  readonly #fingerprints: FingerprintReader;
  readonly #locate: Locate;

  /**
   * @param sources All files of the project that may declare classes.
   * @param cwd Directory that positions are relative to.
   */
  constructor(user: UserProject, sources: readonly SourceFile[], modules: OpaqueModules, cwd: string) {
    const { project } = user;
    this.#imports = new DecoraftImports();
    this.#library = new Library(project);
    this.#locate = locateFrom(cwd);
    this.#members = new MemberReader(this.#imports, this.#locate);
    this.#state = new StateReader(this.#imports, this.#members, this.#locate);
    this.#purity = new PurityReader(user, cwd);
    // A release loads its classes in the order of their names.
    const machines = sources
      .flatMap(listConcreteClasses)
      .toSorted((one, other) => compareText(one.getName() ?? '', other.getName() ?? ''))
      .map((declaration) => this.#getChain(declaration))
      .filter(({ base }) => base !== undefined && base !== 'RpcService');
    const isBuiltIn = sources.some((file) => isAbsolute(this.#imports.getRuntimeModules(file).machine));
    this.#fingerprints = new FingerprintReader(project, modules, machines, isBuiltIn);
  }

  get setup(): Setup {
    return this.#fingerprints.setup;
  }

  /**
   * Returns the machines and services of a file, and classes that look like one: those that extend
   * StateMachine or RpcService, or have decorated members. Skips abstract classes, which are base classes of
   * others.
   *
   * @param writers From the {@link setup} of all projects.
   */
  read(file: SourceFile, writers: readonly Writer[]): readonly ClassModel[] {
    const found: ClassModel[] = [];
    for (const declaration of listConcreteClasses(file)) {
      const chain = this.#getChain(declaration);
      const model = this.#readClass(declaration, chain, writers);
      if (chain.base || model.members.length > 0) found.push(model);
    }
    return [...found, ...this.#readExpressions(file)];
  }

  /** Checks the purity of a machine again. Returns the same object if the result is the same. */
  updatePurity(file: SourceFile, model: ClassModel): ClassModel {
    const declaration = file.getClasses().find((each) => each.getName() === model.name);
    if (!declaration) return model;
    const chain = this.#getChain(declaration);
    const updated = {
      ...model,
      ...this.#purity.read(declaration, chain, getPublicMembers(chain, this.#members)),
    };
    return isDeepStrictEqual(updated, model) ? model : updated;
  }

  /** If the syntax of a base class cannot be followed, uses its type to find StateMachine or RpcService. */
  #getChain(declaration: ClassDeclaration): ClassChain {
    const chain = getClassChain(declaration, (node) => this.#findBase(node));
    return chain.end
      ? { ...chain, base: this.#imports.baseOfType(declaration.getType(), declaration.getSourceFile()) }
      : chain;
  }

  #findBase(node: Node): BaseName | undefined {
    const name = this.#imports.findName(node);
    return name === 'StateMachine' || name === 'RpcService' || name === 'Workflow' ? name : undefined;
  }

  #readClass(declaration: ClassDeclaration, chain: ClassChain, writers: readonly Writer[]): ClassModel {
    const candidates = getPublicMembers(chain, this.#members);
    const kind = getKind(chain, candidates);
    // An event without a decorator is not an operation. A node refuses it in a machine, but would ignore it in a service.
    const publicMembers = candidates.filter(({ decorators }) => kind === 'service' || decorators.length > 0);
    const createReader = () => new TypeReader(declaration, this.#library, this.#origins, this.#imports);
    const types = createReader();
    const symbol = declaration.getSymbol();
    const readMember = (member: PublicMember) =>
      this.#members.read(member, { kind, declaration, createReader }, types);
    const isWorkflow = chain.base === 'Workflow';
    const model = {
      name: declaration.getName(),
      sourcePath: declaration.getSourceFile().getFilePath(),
      runtime: this.#imports.getRuntimeModules(declaration.getSourceFile()),
      position: this.#locate(declaration.getNameNode() ?? declaration),
      exportedName: symbol && this.#origins.exportedName(symbol, declaration.getSourceFile()),
      isGeneric: declaration.getTypeParameters().length > 0,
      extendsBase: chain.base !== undefined,
      baseFault: readBaseFault(declaration, chain, this.#locate),
      documentation: declaration.getJsDocs().at(-1)?.getText(),
      members: isWorkflow
        ? readWorkflowMembers(declaration, publicMembers, readMember, this.#locate)
        : publicMembers.map(readMember),
      definitions: types.definitions,
      naming: readNaming(chain, this.#locate),
    };
    if (kind === 'service') return { kind, ...model };
    const state = this.#state.read(declaration, chain, types);
    return {
      kind,
      ...model,
      state,
      ...(isWorkflow && { workflow: readWorkflow(declaration, chain, publicMembers, this.#locate) }),
      ancestors: chain.classes.slice(1).flatMap((ancestor) => ancestor.getName() ?? []),
      admitsUsers: readAdmitsUsers(chain),
      schedules: chain.base ? readSchedules(chain, this.#locate) : [],
      evolution: readEvolution(chain, this.#imports, this.#locate),
      code: chain.base ? this.#fingerprints.read(chain, { ...model, state }, writers) : NO_CODE,
      ...(chain.base ? this.#purity.read(declaration, chain, publicMembers) : PURE),
    };
  }

  /**
   * Finds `const X = class extends StateMachine { … }`. Such classes have no name for an operation table, and
   * are reported.
   */
  #readExpressions(file: SourceFile): readonly ClassModel[] {
    return file
      .getVariableDeclarations()
      .map((declaration) => declaration.getInitializer())
      .filter(Node.isClassExpression)
      .flatMap((expression): readonly ClassModel[] => {
        const extended = expression.getExtends()?.getExpression();
        const base = extended && this.#findBase(extended);
        if (!base) return [];
        const model = {
          name: undefined,
          sourcePath: file.getFilePath(),
          runtime: this.#imports.getRuntimeModules(file),
          position: this.#locate(expression),
          exportedName: undefined,
          isGeneric: false,
          extendsBase: true,
          baseFault: undefined,
          documentation: undefined,
          members: [],
          definitions: new Map(),
          naming: NO_NAMING,
        };
        if (base === 'RpcService') return [{ kind: 'service', ...model }];
        return [
          {
            kind: 'machine',
            ...model,
            state: NO_STATE,
            ancestors: [],
            admitsUsers: false,
            schedules: [],
            evolution: NO_EVOLUTION,
            code: NO_CODE,
            ...PURE,
          },
        ];
      });
  }
}

const listConcreteClasses = (file: SourceFile) => file.getClasses().filter((each) => !each.isAbstract());

/** Returns the kind of a class by its base class, or else by its decorators. */
function getKind({ base }: ClassChain, publicMembers: readonly PublicMember[]): ClassModel['kind'] {
  if (base) return base === 'RpcService' ? 'service' : 'machine';
  const names = new Set(publicMembers.flatMap(({ decorators }) => decorators.map(({ name }) => name)));
  return names.size === 1 && names.has('rpc') ? 'service' : 'machine';
}
