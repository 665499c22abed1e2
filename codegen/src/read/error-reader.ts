/** Reads the errors that a method declares with `@throws`. */
import { type JSDoc, Node, type Type, type TypeNode, type Symbol as TypeScriptSymbol } from 'ts-morph';
import type { ErrorModel, MemberModel, UnreadableError } from '../model.js';
import type { Locate } from './positions.js';
import { isUnresolved } from './types/compiler.js';
import { readOptional, type TypeContext } from './types/context.js';

/**
 * Reads errors from `@throws {Taken}`, where `Taken` is a class or type whose `code` is a literal. Callers
 * cannot distinguish errors without a code, so other tags are documentation only.
 *
 * @param comments Nearest first. An override may call `super`, so it inherits each code that it does not declare.
 */
export function readErrors(
  comments: readonly JSDoc[],
  types: TypeContext,
  locate: Locate,
): Pick<MemberModel, 'errors' | 'unreadableErrors'> {
  const all = comments.map((comment) => readComment(comment, types, locate));
  const errors: ErrorModel[] = [];
  for (const each of all)
    errors.push(...each.errors.filter(({ code }) => errors.every((own) => own.code !== code)));
  return { errors, unreadableErrors: all.flatMap(({ unreadableErrors }) => unreadableErrors) };
}

function readComment(
  comment: JSDoc,
  types: TypeContext,
  locate: Locate,
): Pick<MemberModel, 'errors' | 'unreadableErrors'> {
  const errors: ErrorModel[] = [];
  const unreadableErrors: UnreadableError[] = [];
  for (const tag of comment.getTags()) {
    const node = Node.isJSDocThrowsTag(tag) ? tag.getTypeExpression()?.getTypeNode() : undefined;
    if (!node) continue;
    const position = locate(tag);
    for (const name of findUnresolvedNames(node))
      unreadableErrors.push({ kind: 'unresolved', name, position });
    for (const option of getUnionOptions(node.getType())) {
      const codes = getCodes(option, types);
      for (const code of codes) errors.push({ code, position, ...readData(option, types) });
      if (codes.length === 0 && hasMutableCode(option))
        unreadableErrors.push({ kind: 'mutable-code', name: option.getSymbol()?.getName() ?? '', position });
    }
  }
  return { errors, unreadableErrors };
}

/** The compiler checks no names in the comments of a TypeScript file. It reads `{@link Taken}` as an empty name. */
function findUnresolvedNames(node: TypeNode): readonly string[] {
  return [node, ...node.getDescendants()]
    .filter((part) => Node.isTypeReference(part) || Node.isImportTypeNode(part))
    .filter((part) => isUnresolved(part.getType()))
    .map((part) =>
      (Node.isImportTypeNode(part) ? (part.getQualifier() ?? part) : part.getTypeName()).getText(),
    );
}

/** Whether a class has `code = 'taken'`, whose type is `string` without `readonly`. */
function hasMutableCode(type: Type): boolean {
  const declaration = type.getProperty('code')?.getValueDeclaration();
  if (!Node.isPropertyDeclaration(declaration) || declaration.getTypeNode()) return false;
  return declaration.getInitializer()?.getType().isLiteral() ?? false;
}

function getUnionOptions(type: Type | undefined): readonly Type[] {
  if (!type) return [];
  return type.isUnion() ? type.getUnionTypes() : [type];
}

function getCodes(type: Type, types: TypeContext): readonly (string | number)[] {
  const symbol = type.getProperty('code');
  return getUnionOptions(symbol && types.getType(symbol)).flatMap((option) => {
    const value = option.getLiteralValue();
    return typeof value === 'string' || typeof value === 'number' ? [value] : [];
  });
}

function readData(type: Type, types: TypeContext): Pick<ErrorModel, 'data' | 'isDataOptional'> {
  const symbol = type.getProperty('data');
  if (!symbol) return { data: undefined, isDataOptional: true };
  const held = types.getType(symbol);
  const node = findTypeNode(symbol);
  return symbol.isOptional()
    ? { data: readOptional(types, held, node), isDataOptional: true }
    : { data: types.read(held, node), isDataOptional: false };
}

function findTypeNode(symbol: TypeScriptSymbol): TypeNode | undefined {
  const declaration = symbol.getValueDeclaration();
  return Node.isTyped(declaration) ? declaration.getTypeNode() : undefined;
}
