/** The compiler replaces `Unchecked<Item>` by `Item`, so only the source shows the mark. */
import { Node, type Type, type TypeNode } from 'ts-morph';
import type { DecoraftImports } from '../decoraft-imports.js';
import { optionNodes, withoutAliases, writtenAs } from './type-names.js';

/**
 * Finds the mark in `Unchecked<Item>`; in a union or alias that it makes `unknown` or `any`; and around a type
 * parameter.
 */
export function findUnchecked(
  node: TypeNode | undefined,
  type: Type,
  imports: DecoraftImports,
): TypeNode | undefined {
  const written = writtenAs(node, type);
  const isMark = (each: TypeNode | undefined): each is TypeNode =>
    Node.isTypeReference(each) && imports.findName(each.getTypeName()) === 'Unchecked';
  if (!written) return isMark(node) && isGeneric(node) ? node : undefined;
  const candidates = new Set([written]);
  if (type.isUnknown() || type.isAny())
    for (const each of candidates)
      for (const inner of [...optionNodes(each), ...getAliased(each)]) candidates.add(inner);
  return [...candidates].find(isMark);
}

function isGeneric(node: TypeNode): boolean {
  return node.getDescendants().some((each) => Node.isTypeReference(each) && each.getType().isTypeParameter());
}

function getAliased(node: TypeNode): readonly TypeNode[] {
  const symbol = Node.isTypeReference(node) ? node.getTypeName().getSymbol() : undefined;
  const aliases = symbol ? withoutAliases(symbol).getDeclarations().filter(Node.isTypeAliasDeclaration) : [];
  return aliases.flatMap((alias) => alias.getTypeNode() ?? []);
}
