/** Reads the options of indexes, and finds a key that its author has probably meant as several keys. */
import { type IndexDeclaration, MAX_COUNT_PREFIX } from 'decoraft/internal/protocol';
import { ts } from 'ts-morph';
import { readProperties } from '../table-reader.js';
import { unwrap } from './syntax.js';
import { findOption } from './unit.js';

/** Returns the options of an `@index`; `undefined` if one is not a valid literal. */
export function readIndexOptions(member: ts.Node, checker: ts.TypeChecker): IndexDeclaration | undefined {
  const unique = readLiteral(member, 'unique') ?? 'false';
  const global = readLiteral(member, 'global') ?? 'false';
  const count = readLiteral(member, 'countPrefix');
  const isCountValid = count === undefined || (/^\d$/.test(count) && Number(count) <= MAX_COUNT_PREFIX);
  const areFlagsValid = [unique, global].every((flag) => flag === 'true' || flag === 'false');
  if (!areFlagsValid || !isCountValid || hasHiddenOptions(member, checker)) return undefined;
  return {
    ...(unique === 'true' && { isUnique: true }),
    ...(global === 'true' && { isGlobal: true }),
    ...(count !== undefined && { countPrefix: Number(count) }),
  };
}

function readLiteral(member: ts.Node, name: string): string | undefined {
  const [option] = findOption(member, name);
  return option && (ts.isPropertyAssignment(option) ? option.initializer : option).getText();
}

/** Whether the options come from a constant or a spread, whose type has one of those that must be literals. */
function hasHiddenOptions(member: ts.Node, checker: ts.TypeChecker): boolean {
  const sources = listOptions(member).flatMap((options) =>
    ts.isObjectLiteralExpression(options)
      ? options.properties.filter(ts.isSpreadAssignment).map(({ expression }) => expression)
      : options,
  );
  return sources.some((source) => {
    const type = checker.getTypeAtLocation(source);
    return ['unique', 'global', 'countPrefix'].some((option) => type.getProperty(option));
  });
}

/** Returns the arguments of the decorators of a member. */
export function listOptions(member: ts.Node): readonly ts.Node[] {
  const decorators = (ts.canHaveDecorators(member) && ts.getDecorators(member)) || [];
  return decorators.flatMap(({ expression }) =>
    ts.isCallExpression(expression) ? expression.arguments : [],
  );
}

/** Whether an `@index` method returns a list of any length as its `key`. */
export function hasListAsEntityKey(method: ts.Node, checker: ts.TypeChecker): boolean {
  return listResults(method).some((result) => {
    const key = readProperties(result)?.get('key');
    return key !== undefined && isList(ts.isPropertyAssignment(key) ? key.initializer : key, checker);
  });
}

/** The same for the declaration of an index of a table: a function, or an object with the function `key`. */
export function hasListAsRowKey(declaration: ts.Node, checker: ts.TypeChecker): boolean {
  const value = getValue(declaration);
  const options = readProperties(value);
  const getKey = options ? options.get('key') : value;
  return getKey !== undefined && listResults(getValue(getKey)).some((result) => isList(result, checker));
}

const getValue = (property: ts.Node): ts.Node =>
  ts.isPropertyAssignment(property) ? unwrap(property.initializer) : property;

/** An array that is written out is a tuple of parts, although the compiler infers an array for it. */
function isList(key: ts.Node, checker: ts.TypeChecker): boolean {
  return listBranches(key).some(
    (branch) =>
      !ts.isArrayLiteralExpression(branch) &&
      checker.isArrayType(checker.getTypeAtLocation(branch).getNonNullableType()),
  );
}

/** Returns the expressions that a function may return. */
function listResults(declaration: ts.Node): readonly ts.Node[] {
  const { body } = declaration as ts.FunctionLikeDeclaration;
  if (!body) return [];
  if (!ts.isBlock(body)) return listBranches(body);
  const results: ts.Node[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.isReturnStatement(node) && node.expression) results.push(...listBranches(node.expression));
    else if (!ts.isFunctionLike(node)) ts.forEachChild(node, visit);
  };
  visit(body);
  return results;
}

export function listBranches(expression: ts.Node): readonly ts.Node[] {
  const node = unwrap(expression);
  return ts.isConditionalExpression(node) ? [node.whenTrue, node.whenFalse].flatMap(listBranches) : [node];
}
