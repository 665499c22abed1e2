import { type Link, LIST_KEYS, RESUME, UNKNOWN_LINK } from 'decoraft/internal/protocol';
import { ts } from 'ts-morph';
import { digest } from '../../digest.js';
import type { CodeModel, MisnamedCall, ServiceUse } from '../../model.js';
import { findMisnamedCall, findMisnamedService, findRegistration } from '../name-reader.js';
import { changesFirstArgument } from '../purity/mutations.js';
import { findAssignment } from '../purity/syntax.js';
import { isOwnSymbol } from '../own-symbols.js';
import type { Binding, Bindings, Route } from './bindings.js';
import { countEarlierEffects } from './loading.js';
import { getName, isStatic, type Members } from './members.js';
import type { OpaqueModule, OpaqueModules } from './modules.js';
import { readPartitioned } from './receivers.js';
import { readServiceMethods, readServiceNames } from './service-uses.js';
import { findRoot, findTopLevel, getLabel, getPropertyName, isIgnored, unwrap } from './syntax.js';

/** The methods of a workflow whose first argument is the class of a receiver. */
const MACHINE_STEPS = new Set(['call', 'query', 'child']);

export interface UnitContext {
  readonly bindings: Bindings;
  readonly members: Members;
  readonly modules: OpaqueModules;
  readonly options: ts.CompilerOptions;
}

/**
 * One member of a machine, one static member, or one declaration or statement at the top level of a file. Its hash has neither
 * types nor the names of variables and methods: locals have numbers, and other units are {@link references}.
 */
export class Unit implements Route {
  readonly hash: string;
  /** In order of their use. */
  readonly references: ts.Node[] = [];
  readonly modules: OpaqueModule[] = [];
  readonly files = new Set<ts.SourceFile>();
  readonly packages = new Set<string>();
  /** Its strings and names of properties. `*` if it computes the name of a member of the machine. */
  readonly names = new Set<string>();
  /** See `CodeModel.defers`. */
  readonly defers: string[] = [];
  /** See `CodeModel.links`. */
  readonly links: Omit<Link, 'isLogged'>[] = [];
  /** The values of `partitioned` in the classes that the links lead to. */
  readonly reachedPartitions = new Set<CodeModel['partitioned'] | undefined>();
  /** See `CodeModel.receiverNames`. */
  readonly receiverNames: string[] = [];
  readonly misnamedCalls: MisnamedCall[] = [];
  readonly serviceUses: ServiceUse[] = [];
  /** The functions and classes to whose properties it assigns, as in `Money.prototype.round = …`. */
  readonly patched: ts.Node[] = [];
  /** Whether it assigns to a property of a global. */
  patchesGlobal = false;
  /** Whether it passes the machine or its class on, so that any member may be used. */
  leaksMachine = false;
  /** Whether it reads the `name` of a function or class, so that {@link variableNames} matter. */
  readsFunctionName = false;
  readonly #root: ts.Node;
  readonly #context: UnitContext;
  readonly #tokens: (string | number)[] = [];
  readonly #locals: ts.Node[] = [];

  constructor(root: ts.Node, context: UnitContext) {
    this.#root = root;
    this.#context = context;
    this.files.add(root.getSourceFile());
    this.#write(root);
    const effects =
      ts.isVariableDeclaration(root) && this.references.length > 0 ? countEarlierEffects(root) : 0;
    if (effects > 0) this.#tokens.push(`after ${effects}`);
    this.hash = digest(this.#tokens);
  }

  get variableNames(): readonly string[] {
    return [this.#root, ...this.#locals].map((node) => getName(node as ts.ClassElement));
  }

  readonly #write = (wrapped: ts.Node): void => {
    const node = unwrap(wrapped);
    this.#noteReflection(node);
    this.#notePatch(node);
    if (this.#context.members.isWorkflow) this.#noteServices(node);
    if (isIgnored(node) || this.#writeForMachine(node) || this.#writeStatic(node)) return;
    const { bindings, options } = this.#context;
    const name = getPropertyName(node);
    if (name !== undefined) return this.#writeName(name);
    if (ts.isImportDeclaration(node)) return this.#writeImport(node.moduleSpecifier as ts.StringLiteral);
    if (ts.isShorthandPropertyAssignment(node)) return this.#writeShorthand(node);
    const binding = bindings.resolve(node, this);
    if (binding) return this.#writeBinding(binding);
    if (ts.isStringLiteralLike(node)) this.names.add(node.text);
    this.#tokens.push(getLabel(node));
    if (isOmittedField(node, options)) this.#tokens.push('omitted');
    if (isShorthandBinding(node)) this.#writeName(node.name.getText());
    if (isRequired(node)) this.#writeBinding(bindings.resolveImport(node, '*', this));
    ts.forEachChild(node, this.#write);
    this.#tokens.push(')');
  };

  /** Notes a node that uses code without naming it. */
  #noteReflection(node: ts.Node): void {
    const {
      bindings: { checker },
      members,
    } = this.#context;
    const isMachine = (value: ts.Node): boolean =>
      members.isThis(value) ||
      checker
        .getTypeAtLocation(value)
        .getSymbol()
        ?.declarations?.some((each) => members.isClass(each)) === true;
    if (ts.isParameter(node) && node.name.getText() === 'this')
      this.leaksMachine ||= !members.isClass(node.parent.parent);
    if (ts.isPropertyAccessExpression(node) && node.name.text === 'name') {
      const owner = checker.getSymbolAtLocation(node.name)?.valueDeclaration?.parent;
      this.readsFunctionName ||=
        !!owner && ts.isInterfaceDeclaration(owner) && owner.name.text === 'Function';
    }
    if (!ts.isElementAccessExpression(node)) return;
    const isCalled = ts.isCallExpression(node.parent) && node.parent.expression === node;
    if (isCalled || isMachine(unwrap(node.expression))) this.names.add('*');
    this.leaksMachine ||= members.isThis(node.expression);
  }

  #notePatch(node: ts.Node): void {
    const isMember = ts.isPropertyAccessExpression(node) || ts.isElementAccessExpression(node);
    const changed =
      ts.isCallExpression(node) && changesFirstArgument(node)
        ? node.arguments[0]
        : isMember && findAssignment(node) && node;
    const owner =
      changed && !ts.isCallExpression(changed) && this.#context.bindings.resolve(findRoot(changed));
    if (!owner) return;
    this.patchesGlobal ||= owner.kind === 'global';
    if (owner.kind === 'source')
      this.patched.push(
        ...owner.declarations.filter((each) => !ts.isSourceFile(each) && findTopLevel(each) === each),
      );
  }

  /** Writes a static member of a class other than the machine, without the other members of that class. */
  #writeStatic(node: ts.Node): boolean {
    if (!ts.isPropertyAccessExpression(node)) {
      const owner = this.#findStaticThis(node);
      if (owner) this.#refer([owner]);
      return false;
    }
    const receiver = unwrap(node.expression);
    const binding = this.#context.bindings.resolve(receiver, this);
    const owner = binding?.kind === 'source' ? binding.declarations[0] : this.#findStaticThis(receiver);
    if (!owner || !ts.isClassDeclaration(owner) || !ts.isSourceFile(owner.parent)) return false;
    if (owner === this.#root || ts.getDecorators(owner) || receiver.kind === ts.SyntaxKind.SuperKeyword)
      return false;
    const found = owner.members.filter(
      (each) => isStatic(each) && !isIgnored(each) && getName(each) === node.name.text,
    );
    if (found.length > 0) this.#refer(found);
    return found.length > 0;
  }

  /** If the unit is a static member of such a class, returns the class for a `this` or `super`. */
  #findStaticThis({ kind }: ts.Node): ts.Node | undefined {
    if (kind !== ts.SyntaxKind.ThisKeyword && kind !== ts.SyntaxKind.SuperKeyword) return undefined;
    const { parent } = this.#root;
    return isStatic(this.#root) && !this.#context.members.isClass(parent) ? parent : undefined;
  }

  #noteServices(node: ts.Node): void {
    const { checker } = this.#context.bindings;
    this.serviceUses.push(...readServiceMethods(node, checker));
    if (!this.#isOwnCall(node, 'service')) return;
    this.serviceUses.push(...readServiceNames(node, checker));
    this.misnamedCalls.push(...findMisnamedService(node, checker));
  }

  #writeName(name: string): void {
    this.names.add(name);
    this.#tokens.push(`.${name}`);
  }

  /** Writes `{ a }` as `{ a: a }`. */
  #writeShorthand(node: ts.ShorthandPropertyAssignment): void {
    const { bindings } = this.#context;
    this.#tokens.push('PropertyAssignment');
    this.#writeName(node.name.text);
    this.#writeBinding(
      bindings.follow(bindings.checker.getShorthandAssignmentValueSymbol(node), node.name.text, this),
    );
    if (node.objectAssignmentInitializer) this.#write(node.objectAssignmentInitializer);
    this.#tokens.push(')');
  }

  /** Writes an import that exists only for its effects. */
  #writeImport(specifier: ts.StringLiteral): void {
    const { bindings } = this.#context;
    const binding = bindings.resolveImport(specifier, '*', this);
    const file = bindings.findModule(specifier);
    if (file) this.#refer(file.statements.filter(ts.isVariableStatement));
    else this.#writeBinding(binding);
  }

  #writeBinding(binding: Binding): void {
    if (binding.kind === 'source') return this.#writeDeclared(binding.symbol, binding.declarations);
    this.#tokens.push(`${binding.kind} ${binding.name}`);
    // The code passes `ref` itself on, so it may call any class.
    if (binding.kind === 'decoraft' && binding.name === 'ref')
      this.links.push({ receiver: UNKNOWN_LINK, method: UNKNOWN_LINK });
    if (binding.kind !== 'opaque') return;
    const module = this.#context.modules.read(binding.specifier, binding.importer);
    this.modules.push(module);
    this.#tokens.push(binding.specifier.startsWith('.') ? '' : binding.specifier, module.hash);
  }

  #writeDeclared(symbol: ts.Symbol, declarations: readonly ts.Node[]): void {
    const first = declarations[0]!;
    if (ts.isSourceFile(first)) return this.#writeNamespace(symbol, first);
    if (this.#context.members.isClass(first))
      return this.#leak(`class ${this.#context.members.classes.indexOf(first as never)}`);
    // Members of enums and namespaces are variables inside, and properties outside.
    const isProperty = ts.isEnumMember(first) || ts.findAncestor(first, ts.isModuleBlock) !== undefined;
    const top = findTopLevel(first);
    // One unit may declare several names, which other units must tell apart.
    if (isProperty || (ts.isBindingElement(first) && ts.walkUpBindingElementsAndPatterns(first) === top))
      this.#writeName(symbol.name);
    if (ts.findAncestor(first, (node) => node === this.#root))
      return void this.#tokens.push(this.#number(first));
    if (first !== top) this.#writeName(symbol.name);
    this.#refer(declarations.map(findTopLevel));
  }

  #writeNamespace(module: ts.Symbol, file: ts.SourceFile): void {
    const { bindings } = this.#context;
    const isNew = !this.#locals.includes(file);
    this.#tokens.push(this.#number(file));
    for (const exported of isNew ? bindings.checker.getExportsOfModule(module) : []) {
      const binding = bindings.followExport(file, exported, this);
      if (!binding) continue;
      this.#writeName(exported.name);
      this.#writeBinding(binding);
    }
  }

  #number(declaration: ts.Node): number {
    if (!this.#locals.includes(declaration)) this.#locals.push(declaration);
    return this.#locals.indexOf(declaration);
  }

  #refer(nodes: readonly ts.Node[]): void {
    this.references.push(...nodes);
    this.#tokens.push(`units ${nodes.length}`);
  }

  #leak(token: string): void {
    this.leaksMachine = true;
    this.#tokens.push(token);
  }

  /** Writes a node that has a meaning for Decoraft, or returns false. */
  #writeForMachine(node: ts.Node): boolean {
    const { members } = this.#context;
    if (ts.isDecorator(node)) return this.#writeDecorator(node);
    const isOwnName =
      node.parent === this.#root &&
      members.isClass(node.parent.parent) &&
      getPropertyName(node) !== undefined;
    if (isOwnName) return true;
    if (ts.isPropertyAccessExpression(node))
      return this.#writeMember(node) || this.#writeMessage(unwrap(node.expression), node.name);
    if (ts.isCallExpression(node))
      return this.#writeMessage(node) || this.#writeTimer(node) || this.#writeStep(node);
    if (!members.isThis(node) || node.kind === ts.SyntaxKind.SuperKeyword) return false;
    this.#leak('this');
    return true;
  }

  /** Skips a decorator of Decoraft. Any other receives the class, and the name of the member. */
  #writeDecorator({ expression, parent }: ts.Decorator): boolean {
    const { bindings, members, options } = this.#context;
    const callee = ts.isCallExpression(expression) ? expression.expression : expression;
    if (bindings.resolve(callee)?.kind === 'decoraft') return true;
    this.#tokens.push(options.experimentalDecorators ? 'legacy' : 'standard');
    if (members.getHeight(parent) >= 0) this.#leak(ts.isClassElement(parent) ? getName(parent) : '');
    return false;
  }

  /** Writes `this.member`, `super.member` or `Machine.member`. */
  #writeMember({ expression, name: { text: name } }: ts.PropertyAccessExpression): boolean {
    const { bindings, members } = this.#context;
    const owner = unwrap(expression);
    const binding = bindings.resolve(owner);
    const height =
      binding?.kind === 'source' ? members.classes.indexOf(binding.declarations[0] as never) : -1;
    if (height < 0 && !members.isThis(owner)) return false;
    const found = members.find(name);
    this.#tokens.push(height < 0 ? getLabel(owner) : `class ${height}`);
    if (name === 'constructor' || name === 'prototype') this.#leak(name);
    // The name of a method or constant does not matter, but that of a field or event does.
    if (found.length === 0 || found.some((node) => ts.isPropertyDeclaration(node) && !isStatic(node)))
      this.#tokens.push(`.${members.firstNames.get(name) ?? name}`);
    const start = owner.kind === ts.SyntaxKind.SuperKeyword ? members.getHeight(owner) + 1 : height;
    const skipped = found.filter((node) => members.getHeight(node) < start).length;
    if (skipped > 0) this.#tokens.push(`skips ${skipped}`);
    const namespaces = binding?.kind === 'source' ? binding.declarations.filter(ts.isModuleDeclaration) : [];
    this.#refer([...found, ...namespaces]);
    return true;
  }

  /** Writes a call through `this.send`, `this.sendEach` or `ref`, without the code of the receiver. */
  #writeMessage(call: ts.Node, command?: ts.MemberName): boolean {
    if (!ts.isCallExpression(call)) return false;
    const sending = ['send', 'sendEach'].find((name) => this.#isOwnCall(call, name));
    const verb = this.#findRef(call.expression) ?? sending;
    // The result of `exists` is not a receiver, so its properties are ordinary ones.
    if (!verb || (verb === 'ref.exists' && command)) return false;
    const { checker } = this.#context.bindings;
    const [receiver, ...address] = call.arguments;
    const symbol = receiver && checker.getTypeAtLocation(receiver).getSymbol();
    const type = symbol && checker.getDeclaredTypeOfSymbol(symbol);
    const name = command ? ((type && findFirstName(type, command.text)) ?? command.text) : '*';
    const method = verb === 'ref.exists' ? LIST_KEYS.name : name;
    if (sending) this.defers.push(`${symbol?.name ?? ''}.${name}`);
    else this.links.push({ receiver: symbol?.name ?? UNKNOWN_LINK, method });
    const partitioned = receiver && checker.getTypeAtLocation(receiver).getProperty('partitioned');
    if (!sending) this.reachedPartitions.add(readPartitioned(partitioned?.valueDeclaration));
    const registeredName = this.#writeReceiver(call);
    if (!sending && registeredName !== undefined) this.receiverNames.push(registeredName);
    this.#tokens.push(`${verb} ${name} ${address.length}`);
    address.forEach(this.#write);
    return true;
  }

  /**
   * Writes the name that the first argument of a call states, because it decides which machine receives the call.
   *
   * @returns The registered name of the receiver, if it is a constant.
   */
  #writeReceiver(call: ts.CallExpression): string | undefined {
    const { checker } = this.#context.bindings;
    const [receiver, next] = call.arguments;
    if (!receiver) return undefined;
    const type = checker.getTypeAtLocation(unwrap(receiver));
    const stated = findRegistration(type);
    if (stated) {
      this.#tokens.push(`${stated.kind} ${stated.name}`);
      this.misnamedCalls.push(...findMisnamedCall(call, stated, checker));
      return stated.name;
    }
    // The code chooses among classes at run time, and so perhaps among names.
    const isComputed = !type.getSymbol()?.declarations?.some(ts.isClassLike);
    // The first run of the generator cannot follow an import of a generated file.
    const symbol = checker.getSymbolAtLocation(unwrap(receiver));
    const isImported = symbol !== undefined && (symbol.flags & ts.SymbolFlags.Alias) !== 0;
    const isMissing = isImported && checker.isUnknownSymbol(checker.getAliasedSymbol(symbol));
    if (isComputed && !isMissing) this.#write(receiver);
    const passed = next && !type.getProperty('entities') ? checker.getTypeAtLocation(next) : undefined;
    return passed?.isStringLiteral() ? passed.value : undefined;
  }

  /** Returns `ref`, `ref.asSystem` or `ref.exists` if a node is that function of Decoraft. */
  #findRef(callee: ts.Expression): string | undefined {
    const isRef = (node: ts.Node): boolean => {
      const binding = this.#context.bindings.resolve(unwrap(node));
      return binding?.kind === 'decoraft' && binding.name === 'ref';
    };
    if (isRef(callee)) return 'ref';
    return ts.isPropertyAccessExpression(callee) && isRef(callee.expression)
      ? `ref.${callee.name.text}`
      : undefined;
  }

  /** Writes `this.schedule(delayMs, 'command', …)` with the first name of the command. */
  #writeTimer(call: ts.Node): boolean {
    if (!this.#isOwnCall(call, 'schedule') && !this.#isOwnCall(call, 'scheduleReserved')) return false;
    const { className, firstNames } = this.#context.members;
    const [, method] = call.arguments;
    const name = method && ts.isStringLiteralLike(method) ? firstNames.get(method.text) : undefined;
    this.defers.push(`${className}.${name ?? '*'}`);
    if (name === undefined) return false;
    this.#tokens.push(`timer ${name} ${call.arguments.length}`);
    [call.expression, ...call.arguments.toSpliced(1, 1)].forEach(this.#write);
    return true;
  }

  /** Writes `this.call(Receiver, …)`, `query` or `child`, also of `asSystem`, without the receiver's code. */
  #writeStep(call: ts.CallExpression): boolean {
    const { bindings, members } = this.#context;
    if (!members.isWorkflow) return false;
    const callee = call.expression;
    const address = call.arguments.slice(1);
    this.#noteStep(callee);
    if (!ts.isPropertyAccessExpression(callee)) return false;
    const name = callee.name.text;
    if (name === 'continueAsNew') this.defers.push(`${members.className}.start.continue`);
    if (!MACHINE_STEPS.has(name) || call.arguments.some(ts.isSpreadElement)) return false;
    const owner = bindings.checker.getTypeAtLocation(callee.expression).getSymbol();
    const isForSystem = isOwnSymbol(owner, 'MachineSteps');
    if (!isForSystem && !this.#isOwnCall(call, name)) return false;
    if (isForSystem) this.#write(callee.expression);
    this.#writeReceiver(call);
    this.#tokens.push(`${name} ${call.arguments.length}`);
    address.forEach(this.#write);
    return true;
  }

  /** Notes the operation that a step calls. Its type shows that, however the step was passed around. */
  #noteStep(callee: ts.Expression): void {
    const { aliasSymbol, aliasTypeArguments = [] } = this.#context.bindings.checker.getTypeAtLocation(callee);
    const [receiver, method] = aliasTypeArguments;
    const isQuery = isOwnSymbol(aliasSymbol, 'QueryStep');
    if (!receiver || (!isQuery && !isOwnSymbol(aliasSymbol, 'CommandStep'))) return;
    const name = method?.isStringLiteral() ? (findFirstName(receiver, method.value) ?? method.value) : '*';
    const call = `${receiver.getSymbol()?.name ?? ''}.${name}`;
    // The method `run` of a child has the type of the command `start`.
    const isChild =
      name === 'start' && !!receiver.getProperty(RESUME) && !callee.getText().endsWith('.start');
    if (isQuery) this.defers.push(`${call}.query`);
    else this.defers.push(isChild ? `${call}.child` : call);
    this.#tokens.push(`step ${name}`);
  }

  #isOwnCall(node: ts.Node, name: string): node is ts.CallExpression {
    if (!ts.isCallExpression(node) || !ts.isPropertyAccessExpression(node.expression)) return false;
    const { members } = this.#context;
    return (
      node.expression.name.text === name &&
      members.isThis(unwrap(node.expression.expression)) &&
      members.find(name).length === 0
    );
  }
}

/** Whether a node is a field without a value that the compiler does not define as `undefined`. */
function isOmittedField(
  node: ts.Node,
  { target = ts.ScriptTarget.ES2022, useDefineForClassFields }: ts.CompilerOptions,
): boolean {
  return (
    ts.isPropertyDeclaration(node) &&
    !node.initializer &&
    !(useDefineForClassFields ?? target >= ts.ScriptTarget.ES2022)
  );
}

/** Whether a node is the `a` of `const { a } = …`. */
function isShorthandBinding(node: ts.Node): node is ts.BindingElement {
  return (
    ts.isBindingElement(node) &&
    ts.isObjectBindingPattern(node.parent) &&
    !node.propertyName &&
    !node.dotDotDotToken
  );
}

function isRequired(node: ts.Node): node is ts.StringLiteralLike {
  const { parent } = node;
  return (
    ts.isStringLiteralLike(node) &&
    ts.isCallExpression(parent) &&
    ts.isIdentifier(parent.expression) &&
    parent.expression.text === 'require'
  );
}

/** Returns the values of an option in the decorators of a member. */
export function findOption(member: ts.Node, name: string): readonly ts.ObjectLiteralElementLike[] {
  return ((ts.canHaveDecorators(member) && ts.getDecorators(member)) || [])
    .flatMap(({ expression }) =>
      ts.isCallExpression(expression) ? expression.arguments.filter(ts.isObjectLiteralExpression) : [],
    )
    .flatMap(({ properties }) =>
      properties.filter((property) => property.name && getPropertyName(property.name) === name),
    );
}

/** An override inherits the option. */
function findFirstName(machine: ts.Type, command: string): string | undefined {
  const was = machine
    .getProperty(command)
    ?.declarations?.flatMap((node) => findOption(node, 'was'))
    .find(ts.isPropertyAssignment);
  if (was && ts.isStringLiteralLike(was.initializer)) return was.initializer.text;
  const [base] = machine.getBaseTypes() ?? [];
  return base && findFirstName(base, command);
}
