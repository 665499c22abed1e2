/**
 * Finds values that would outlast a call. A node makes the top-level values again for each call, but it keeps the
 * class of a machine with the arguments and variables of its mixins.
 */
import { ts } from 'ts-morph';
import { readProperties } from '../table-reader.js';
import { getVariableDeclaration } from './impure-apis.js';
import { getVariables, type MutationFinder } from './mutations.js';
import type { References, Symbols } from './symbols.js';
import { getEnclosingCode, getFunction, getNameNode, isMemberOf, isType, unwrap } from './syntax.js';
import type { Classes } from './traversal.js';

const COLLECTIONS = /^(?:Readonly)?(?:Array|Map|Set)$/;

export class CapturedValues {
  readonly #symbols: Symbols;
  readonly #references: References;
  readonly #changes: MutationFinder;

  constructor(symbols: Symbols, references: References, changes: MutationFinder) {
    this.#symbols = symbols;
    this.#references = references;
    this.#changes = changes;
  }

  find(machine: Classes): readonly ts.Node[] {
    const kept = machine.flatMap(listMixinArguments);
    return [
      ...machine.flatMap((each) => this.#findInMixin(each)),
      ...kept.filter((node) => this.#isFunction(node) && !this.#isStateless(node)),
    ];
  }

  /** Returns the uses of the variables of a mixin that may change them. */
  #findInMixin(declaration: ts.ClassLikeDeclaration): readonly ts.Node[] {
    const mixin = getEnclosingCode(declaration) as ts.FunctionLikeDeclaration | undefined;
    if (!mixin || !ts.isFunctionLike(mixin)) return [];
    return getVariables(mixin).flatMap((variable) =>
      this.#references
        .find(variable, mixin.getSourceFile())
        .filter((use) => getEnclosingCode(use) !== mixin && !ts.findAncestor(use, isType))
        .filter((use) => this.#changes.find(use, true).length > 0 || !this.#isOnlyRead(use, variable)),
    );
  }

  /** Whether no object of the variable is passed on, and none runs code that could have state. */
  #isOnlyRead(node: ts.Node, variable: ts.Node): boolean {
    const { parent } = node;
    if (this.#symbols.isPrimitive(node)) return true;
    // A function that a mixin receives is checked where it is passed.
    if (this.#isFunction(node))
      return ts.isParameter(getVariableDeclaration(variable)) || getFunction(variable) !== undefined;
    if (!isMemberOf(parent, node)) return false;
    const { parent: call } = parent;
    if (!ts.isCallExpression(call) || call.expression !== parent) return this.#isOnlyRead(parent, variable);
    return COLLECTIONS.test(this.#symbols.findLibraryType(node) ?? '') && this.#symbols.isPrimitive(call);
  }

  #isFunction(node: ts.Node): boolean {
    return this.#symbols.getType(node).getCallSignatures().length > 0;
  }

  /** Whether a value is a function of the language or the user, or the result of a factory such as `by('name')`. */
  #isStateless(written: ts.Node): boolean {
    const node = unwrap(written) as ts.Expression;
    if (ts.isFunctionLike(node)) return true;
    const isCall = ts.isCallExpression(node);
    const declaration = this.#symbols.find(getNameNode(isCall ? node.expression : node))?.valueDeclaration;
    if (!declaration) return false;
    const code = this.#symbols.isUserCode(declaration) ? getFunction(declaration) : undefined;
    if (isCall) return code !== undefined && this.#capturesOnlyPrimitives(code);
    return (
      code !== undefined ||
      ts.isParameter(declaration) ||
      this.#symbols.isLibraryFile(declaration.getSourceFile())
    );
  }

  #capturesOnlyPrimitives(factory: ts.FunctionLikeDeclaration): boolean {
    const { body } = factory;
    const result = body && ts.isBlock(body) ? body.statements.find(ts.isReturnStatement)?.expression : body;
    if (!result || !ts.isFunctionLike(unwrap(result))) return false;
    return getVariables(factory)
      .flatMap((variable) => this.#references.find(variable, factory.getSourceFile()))
      .every((use) => this.#symbols.isPrimitive(use) && this.#changes.find(use, true).length === 0);
  }
}

/** Takes `class … extends Outer(Inner(Base, first), { second })`. */
function listMixinArguments({ heritageClauses }: ts.ClassLikeDeclaration): readonly ts.Node[] {
  const base = heritageClauses?.[0]?.types[0]?.expression;
  return base ? listArguments(base) : [];
}

function listArguments(node: ts.Node): readonly ts.Node[] {
  if (!ts.isCallExpression(node)) return [];
  return node.arguments.flatMap((argument) => [...listValues(argument), ...listArguments(argument)]);
}

/** Returns an expression itself, or the values within an object literal or a property. */
function listValues(node: ts.Node): readonly ts.Node[] {
  if (ts.isPropertyAssignment(node)) return listValues(node.initializer);
  if (ts.isShorthandPropertyAssignment(node)) return [node.name];
  const properties = readProperties(node);
  return properties ? [...properties.values()].flatMap(listValues) : [node];
}
