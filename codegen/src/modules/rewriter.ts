/**
 * Rewrites a file of the user, so that a node can run each top-level statement by itself:
 *
 * ```ts
 * export const seen = new Set(NAMES);
 * $$module.statement("computed", [seen$$variable], () => { const seen = new Set(NAMES$$); return [seen]; });
 * ```
 *
 * The result is still TypeScript, with the same lines. Decoraft's `modules/module-api.ts` describes `$$module`.
 */
import { ts } from 'ts-morph';
import { getName } from '../read/fingerprint/members.js';
import { DEFAULT_VARIABLE, type ModuleShape, NAMESPACE, REQUIRED } from './module-shape.js';
import { isConstant, isKeptLoaded, isStatefulStatic, listBoundNames, readKind } from './statements.js';
import { isAssigned, listOwnNodes } from './syntax.js';
import { TextEdits } from './text-edits.js';
import { declaresAssignables, isOnlyType, isReference, TopLevel } from './top-level.js';

/** Stands for the value of a top-level variable. The compiler replaces it, with parentheses where they are needed. */
export const toValueName = (name: string): string => `${name}$$`;
/** Stands for the variable itself. */
export const toVariableName = (name: string): string => `${name}$$variable`;

const NAMESPACE_START = /^\$\$beginNamespace\("(.+)"\);$/gm;
const NAMESPACE_END = /^\$\$endNamespace\("(.+)"\);$/gm;

/** The compiler takes a member for a number if it cannot see its value. */
const COMPUTED_MEMBER = /^( *)(\w+)\[\2\[(".+?")\] = (.*[^\d\n])\] = \3;$/gm;

/** Takes the compiled code. Corrects its enums, and wraps its namespaces, which TypeScript allows in no function. */
export function finishCompiled(code: string): string {
  return code
    .replaceAll(COMPUTED_MEMBER, '$1if (typeof ($2[$3] = $4) !== "string") $2[$2[$3]] = $3;')
    .replaceAll(
      NAMESPACE_START,
      (_, name) => `$$module.statement("computed", [], () => { var ${name} = ${name}$$.value;`,
    )
    .replaceAll(NAMESPACE_END, (_, name) => `${name}$$.value = ${name}; });`);
}

export class Rewriter {
  /** The variables that the file declares. */
  readonly variables = new Set<string>();
  /** The top-level names that its code uses, each with the members that it reads; `undefined` for any other use. */
  readonly uses = new Map<string, Set<string> | undefined>();
  readonly #file: ts.SourceFile;
  readonly #shape: ModuleShape;
  readonly #isDecoraft: (specifier: string) => boolean;
  readonly #topLevel: TopLevel;
  readonly #edits: TextEdits;

  /** @param shape Receives the imports of `require`. */
  constructor(file: ts.SourceFile, shape: ModuleShape, isDecoraft: (specifier: string) => boolean) {
    this.#file = file;
    this.#shape = shape;
    this.#isDecoraft = isDecoraft;
    this.#topLevel = new TopLevel(file);
    this.#edits = new TextEdits(file.text);
  }

  rewrite(): string {
    for (const node of this.#file.statements) {
      if (hasNoCode(node) || this.#isAliasOfType(node)) this.#edits.replace(node, '');
      else if (ts.isModuleDeclaration(node) || this.#isMergedEnum(node)) this.#markNamespace(node);
      else this.#wrapStatement(node);
    }
    return this.#edits.apply();
  }

  /** Whether a statement is like `import Id = Types.Id`. */
  #isAliasOfType(node: ts.Statement): boolean {
    const root = ts.isImportEqualsDeclaration(node) && node.moduleReference.getFirstToken();
    return !!root && ts.isIdentifier(root) && this.#topLevel.findDeclarations(root).length === 0;
  }

  #isMergedEnum(node: ts.Node): boolean {
    return ts.isEnumDeclaration(node) && this.#topLevel.findDeclarations(node.name).length > 1;
  }

  #markNamespace(node: ts.Statement): void {
    const [name] = listBoundNames(node);
    this.variables.add(name!);
    this.#edits.wrap(node, `$$beginNamespace("${name}"); `, ` $$endNamespace("${name}");`, () =>
      this.#visit(node),
    );
  }

  #wrapStatement(node: ts.Statement): void {
    const names = listDeclared(node);
    for (const name of names) this.variables.add(name);
    const start = `$$module.statement("${readKind(node)}", [${names.map(toVariableName).join()}], () => { `;
    const result =
      names.length > 0 ? `${node.getText().endsWith(';') ? '' : ';'} return [${names.join()}];` : '';
    this.#edits.wrap(node, start, `${result} })${isKeptLoaded(node) ? '.isKept = true' : ''};`, () => {
      this.#declareLocally(node);
      this.#visit(node);
    });
  }

  /** Converts the declarations that only work at the top level. */
  #declareLocally(node: ts.Statement): void {
    const findToken = (...kinds: ts.SyntaxKind[]) =>
      node.getChildren().findLast(({ kind }) => kinds.includes(kind))!;
    const { AsteriskToken, ClassKeyword, FunctionKeyword, ImportKeyword } = ts.SyntaxKind;
    if (ts.isExportAssignment(node))
      this.#edits.replaceRange(node.getStart(), node.expression.pos, `const ${DEFAULT_VARIABLE} =`);
    else if (ts.isImportEqualsDeclaration(node)) this.#edits.replace(findToken(ImportKeyword), 'const');
    else if (listDeclared(node)[0] === DEFAULT_VARIABLE)
      this.#edits.insert(
        findToken(AsteriskToken, ClassKeyword, FunctionKeyword).end,
        ` ${DEFAULT_VARIABLE} `,
      );
  }

  readonly #visit = (node: ts.Node): void => {
    if (isOnlyType(node)) return;
    if (isExportKeyword(node)) return this.#edits.replace(node, '');
    if (ts.isIdentifier(node)) return this.#visitName(node);
    if (declaresAssignables(node)) return this.#convertToAssignments(node);
    if (isStatefulStatic(node) && getName(node) !== '') return this.#visitStaticField(node);
    if (ts.isDecorator(node)) return this.#visitDecorator(node);
    if (ts.isEnumMember(node) && !node.initializer) return this.#numberMember(node);
    if (this.#isForeignTableOption(node)) return this.#wrapInCall('tableOptions', node);
    const required = findRequired(node);
    if (required !== undefined) return this.#importRequired(node, required);
    if (this.#hasOuterEffect(node)) this.#edits.insert(node.getStart(), '$$module.noteEffect(), ');
    ts.forEachChild(node, this.#visit);
    if (readsPrivateStatic(node)) this.#edits.insert(node.end, '.value');
  };

  #visitName(node: ts.Identifier): void {
    if (!isReference(node) || !this.#needsVariable(node)) return;
    const { parent, text } = node;
    const members = this.uses.has(text) ? this.uses.get(text) : new Set<string>();
    this.uses.set(text, ts.isPropertyAccessExpression(parent) ? members?.add(parent.name.text) : undefined);
    const isShorthand = ts.isShorthandPropertyAssignment(parent) && parent.name === node;
    this.#edits.replace(node, `${isShorthand ? `${text}: ` : ''}${toValueName(text)}`);
  }

  /** Within its own statement, a constant, function or class is a local variable. */
  #needsVariable(name: ts.Identifier): boolean {
    if (this.#topLevel.findDeclarations(name).length === 0) return false;
    const statement = ts.findAncestor(name, ({ parent }) => ts.isSourceFile(parent)) as ts.Statement;
    return isAssigned(name) || !listDeclared(statement).includes(name.text);
  }

  /** Turns `let a: number = 1, { b } = c` into `void (a$$ = 1, { b: b$$ } = c)`. */
  #convertToAssignments(list: ts.VariableDeclarationList): void {
    const isLoopTarget = ts.isForInStatement(list.parent) || ts.isForOfStatement(list.parent);
    this.#edits.replaceRange(list.getStart(), list.declarations.pos, isLoopTarget ? '' : 'void (');
    list.declarations.forEach(this.#convertToTarget);
    if (!isLoopTarget) this.#edits.insert(list.end, ')');
  }

  readonly #convertToTarget = (node: ts.VariableDeclaration | ts.ArrayBindingElement): void => {
    if (ts.isOmittedExpression(node)) return;
    const { initializer, name, parent } = node;
    const { dotDotDotToken, propertyName, type } = node as Partial<ts.BindingElement> & { type?: ts.Node };
    if (ts.isIdentifier(name)) {
      const isShorthand = ts.isObjectBindingPattern(parent) && !propertyName && !dotDotDotToken;
      this.variables.add(name.text);
      this.#edits.replace(name, `${isShorthand ? `${name.text}: ` : ''}${toValueName(name.text)}`);
    } else name.elements.forEach(this.#convertToTarget);
    if (type) this.#edits.replaceRange(name.end, type.end, '');
    if (propertyName) this.#visit(propertyName);
    if (!initializer) return;
    // A function takes its name from a key, but not from the property that it is assigned to.
    const takesName =
      ts.isIdentifier(name) && (ts.isFunctionLike(initializer) || ts.isClassLike(initializer));
    const [before, after] = takesName ? [`{ ${name.text}: `, ` }.${name.text}`] : ['', ''];
    this.#edits.wrap(initializer, before, after, () => this.#visit(initializer));
  };

  #visitStaticField(node: ts.PropertyDeclaration): void {
    const { initializer } = node;
    const name = getName(node);
    const args = `this, ${JSON.stringify(name)}, () => (`;
    const [start, end] = ts.isPrivateIdentifier(node.name)
      ? [`static ${name} = $$module.staticValue(${args}`, '));']
      : [`static { $$module.staticField(${args}`, ')); }'];
    if (!initializer) return this.#edits.replace(node, `${start}undefined${end}`);
    this.#edits.replaceRange(node.getStart(), initializer.getStart(), start);
    this.#visit(initializer);
    this.#edits.replaceRange(initializer.end, node.end, end);
  }

  /** The compiler can only count on from a literal. */
  #numberMember(member: ts.EnumMember): void {
    const { members, name } = member.parent;
    const previous = members[members.indexOf(member) - 1]?.name as ts.Identifier | undefined;
    if (previous) this.#edits.insert(member.end, ` = ${name.text}[${JSON.stringify(previous.text)}] + 1`);
  }

  #visitDecorator({ expression, parent }: ts.Decorator): void {
    if (this.#findDecoraftExport(expression) === undefined) {
      const mayBeOfMachine =
        ts.isFunctionLike(parent) && (parent.parent as ts.ClassDeclaration).heritageClauses;
      return mayBeOfMachine ? this.#wrapInCall('decorator', expression) : this.#visit(expression);
    }
    if (!ts.isCallExpression(expression)) return this.#visit(expression);
    this.#visit(expression.expression);
    for (const options of expression.arguments) this.#wrapInCall('options', options);
  }

  /** Whether a node is the argument of `table`, and has functions that are not written in it. */
  #isForeignTableOption(node: ts.Node): boolean {
    const { parent } = node;
    if (!ts.isObjectLiteralExpression(node) || !ts.isCallExpression(parent)) return false;
    return (
      this.#findDecoraftExport(parent) === 'table' &&
      listOwnNodes(node).filter(ts.isIdentifier).some(isReference)
    );
  }

  /** Returns the name of the export with which an expression starts. */
  #findDecoraftExport(expression: ts.Node): string | undefined {
    const root = findRootName(expression);
    const imported = root && this.#shape.imports.get(root.text);
    if (!imported || !this.#isDecoraft(imported.specifier) || !this.#needsVariable(root)) return undefined;
    return imported.name === NAMESPACE ? root.parent.getLastToken()!.getText() : imported.name;
  }

  /** Passes a function that computes an expression to a method of `$$module`. */
  #wrapInCall(method: string, node: ts.Node): void {
    const visit = (): void =>
      ts.isIdentifier(node) ? this.#visit(node) : ts.forEachChild(node, this.#visit);
    this.#edits.wrap(node, `$$module.${method}(() => (`, '))', visit);
  }

  #importRequired(node: ts.Node, specifier: string): void {
    const variable = `$$required${this.#shape.requests.length}`;
    this.#shape.requests.push({ specifier, variables: undefined, isBare: false, isKept: false });
    this.#shape.imports.set(variable, { specifier, name: REQUIRED });
    this.uses.set(variable, undefined);
    this.#edits.replace(node, toValueName(variable));
  }

  /** Whether a node is like `dayjs.extend(utc);` within a function. */
  #hasOuterEffect(node: ts.Node): boolean {
    if (!ts.isExpressionStatement(node) || ts.isSourceFile(node.parent)) return false;
    const name = findRootName(node.expression);
    return name !== undefined && this.#needsVariable(name);
  }
}

function hasNoCode(node: ts.Statement): boolean {
  if (ts.isExportAssignment(node)) return ts.isIdentifier(node.expression);
  return (
    isOnlyType(node) ||
    ts.isImportDeclaration(node) ||
    ts.isExportDeclaration(node) ||
    ts.isEmptyStatement(node)
  );
}

/** Returns the variables whose values the function of a statement returns. It assigns those of `let` and `var`. */
function listDeclared(node: ts.Statement): readonly string[] {
  if (ts.isVariableStatement(node) && !isConstant(node.declarationList)) return [];
  const names = listBoundNames(node);
  const hasValue =
    ts.isExportAssignment(node) || ts.isFunctionDeclaration(node) || ts.isClassDeclaration(node);
  return hasValue && names.length === 0 ? [DEFAULT_VARIABLE] : names;
}

function isExportKeyword({ kind, parent }: ts.Node): boolean {
  const isKeyword = kind === ts.SyntaxKind.ExportKeyword || kind === ts.SyntaxKind.DefaultKeyword;
  return isKeyword && ts.isSourceFile(parent.parent);
}

/** Returns the specifier in `require('name')`. */
function findRequired(node: ts.Node): string | undefined {
  if (ts.isExternalModuleReference(node)) return (node.expression as ts.StringLiteral).text;
  if (!ts.isCallExpression(node) || !ts.isIdentifier(node.expression) || node.expression.text !== 'require')
    return undefined;
  return node.arguments.find(ts.isStringLiteralLike)?.text;
}

/** Returns the `a` of `a.b(c).d = e`. */
function findRootName(node: ts.Node): ts.Identifier | undefined {
  if (ts.isIdentifier(node)) return node;
  const inner = ts.isBinaryExpression(node) ? node.left : (node as Partial<ts.CallExpression>).expression;
  return inner && findRootName(inner);
}

function readsPrivateStatic(node: ts.Node): boolean {
  if (!ts.isPropertyAccessExpression(node) || !ts.isPrivateIdentifier(node.name)) return false;
  const findMember = (owner: ts.Node): ts.Node | undefined =>
    ts.isClassLike(owner) ? owner.members.find((member) => getName(member) === node.name.text) : undefined;
  const owner = ts.findAncestor(node, (each) => findMember(each) !== undefined);
  return owner !== undefined && isStatefulStatic(findMember(owner)!);
}
