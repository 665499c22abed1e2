/** Finds the commands that tie something to the session of their caller. The HTTP API refuses those. */
import { ts } from 'ts-morph';
import { Bindings } from '../fingerprint/bindings.js';
import { isOwnDeclaration, isOwnSymbol } from '../own-symbols.js';
import type { Symbols } from './symbols.js';
import { isType, unwrap } from './syntax.js';
import {
  CallGraphTraversal,
  type Classes,
  type Entry,
  findMemberCode,
  getClassChain,
  type TraversalOptions,
} from './traversal.js';

interface Method {
  readonly machine: Classes;
  readonly name: string;
}

/** Finds those commands for one machine, and for the entities that it calls with `ref`. */
export class SessionCommandFinder {
  readonly #options: TraversalOptions;

  constructor(options: TraversalOptions) {
    this.#options = options;
  }

  /** Returns the names of the commands that depend on the session, themselves or through `ref`. */
  find(machine: Classes, entries: readonly Entry[]): readonly string[] {
    const names = entries.filter(({ model }) => model.role === 'command').map(({ model }) => model.name);
    return names.filter((name) => this.#needsSession({ machine, name }));
  }

  #needsSession(first: Method): boolean {
    const methods = [first];
    // The list grows during the loop.
    for (const method of methods) {
      const code = this.#listReachedCode(method);
      if (this.#readsSession(code) || this.#releasesUnknown(method)) return true;
      for (const called of code.flatMap((each) => findRefCalls(each, this.#options.symbols))) {
        const isKnown = methods.some(
          ({ machine, name }) => machine[0] === called.machine[0] && name === called.name,
        );
        if (!isKnown) methods.push(called);
      }
    }
    return false;
  }

  /** If a class has `sessionEnded()` and no command reads the session, any command may create what it releases. */
  #releasesUnknown({ machine, name }: Method): boolean {
    if (findMemberCode(machine, 'sessionEnded').length === 0) return false;
    const commands = listCommandNames(machine, this.#options.symbols);
    if (!commands.includes(name)) return false;
    return !commands.some((each) => this.#readsSession(this.#listReachedCode({ machine, name: each })));
  }

  #listReachedCode({ machine, name }: Method): readonly ts.Node[] {
    const traversal = new CallGraphTraversal(machine, this.#options);
    traversal.traverse(
      findMemberCode(machine, name).map((code) => ({ model: { role: 'command', name }, code })),
    );
    return traversal.visitedCode.map(({ code }) => code);
  }

  #readsSession(code: readonly ts.Node[]): boolean {
    return code.some((each) => readsSession(each, this.#options.symbols));
  }
}

function listCommandNames(machine: Classes, symbols: Symbols): readonly string[] {
  const methods = machine.flatMap(({ members }) => members.filter(ts.isMethodDeclaration));
  return methods.filter((method) => isCommand(method, symbols)).map(({ name }) => name.getText());
}

function isCommand(method: ts.MethodDeclaration, { checker }: Symbols): boolean {
  const bindings = new Bindings(checker, isOwnDeclaration(method));
  return (ts.getDecorators(method) ?? []).some(({ expression }) => {
    const binding = bindings.resolve(ts.isCallExpression(expression) ? expression.expression : expression);
    return binding?.kind === 'decoraft' && binding.name === 'cmd';
  });
}

/** Returns the methods that code calls on other entities. They receive the session of the outer call. */
function findRefCalls(code: ts.Node, symbols: Symbols): readonly Method[] {
  const calls: Method[] = [];
  const visit = (node: ts.Node): void => {
    if (isType(node)) return;
    if (ts.isCallExpression(node) && ts.isPropertyAccessExpression(node.expression)) {
      const { aliasSymbol, aliasTypeArguments } = symbols.getType(node.expression.expression);
      const receiver = aliasTypeArguments?.[0]?.getSymbol()?.valueDeclaration;
      if (isOwnSymbol(aliasSymbol, 'EntityRef') && receiver && ts.isClassLike(receiver))
        calls.push({ machine: getClassChain(receiver, symbols), name: node.expression.name.text });
    }
    ts.forEachChild(node, visit);
  };
  visit(code);
  return calls;
}

function readsSession(node: ts.Node, symbols: Symbols): boolean {
  if (isType(node)) return false;
  if (isSessionRead(node, symbols) || passesSession(node, symbols)) return true;
  return ts.forEachChild(node, (child) => readsSession(child, symbols)) ?? false;
}

/** Whether a node is the name in `context.session`, `context['session']` or `{ session } = context`. */
function isSessionRead(node: ts.Node, symbols: Symbols): boolean {
  const isName = ts.isIdentifier(node) || ts.isStringLiteralLike(node);
  if (!isName || node.text !== 'session') return false;
  const { parent } = node;
  if (ts.isBindingElement(parent)) return hasSession(parent.parent, symbols);
  const isAccess = ts.isPropertyAccessExpression(parent) || ts.isElementAccessExpression(parent);
  return isAccess && hasSession(unwrap(parent.expression), symbols) && !isTestedForPresence(parent);
}

/** Whether a node passes the context on as a type of the user that includes its session. */
function passesSession(node: ts.Node, symbols: Symbols): boolean {
  const isAccess = ts.isPropertyAccessExpression(node);
  const name = isAccess ? node.name : node;
  if (!ts.isIdentifier(name) || name.text !== 'context') return false;
  const session = symbols.checker.getContextualType(node as ts.Expression)?.getProperty('session');
  return session !== undefined && !isOfContext(session) && hasSession(node, symbols);
}

function hasSession(node: ts.Node, symbols: Symbols): boolean {
  const session = symbols.getType(node).getProperty('session');
  return session !== undefined && isOfContext(session);
}

function isOfContext({ declarations = [] }: ts.Symbol): boolean {
  return declarations.some(
    ({ parent }) =>
      ts.isInterfaceDeclaration(parent) && parent.name.text === 'CommandContext' && isOwnDeclaration(parent),
  );
}

/** Such a test only tells a client from a timer, and does not identify the caller. */
function isTestedForPresence({ parent }: ts.Node): boolean {
  if (ts.isTypeOfExpression(parent) || ts.isIfStatement(parent)) return true;
  if (ts.isPrefixUnaryExpression(parent)) return parent.operator === ts.SyntaxKind.ExclamationToken;
  if (!ts.isBinaryExpression(parent) || !/^[!=]==?$/.test(parent.operatorToken.getText())) return false;
  return [parent.left, parent.right].some((side) => ['undefined', 'null'].includes(side.getText()));
}
