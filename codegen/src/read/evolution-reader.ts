import { type ClassMemberTypes, type MethodDeclaration, Node, ts } from 'ts-morph';
import type { EvolutionModel, MigrateModel } from '../model.js';
import { type ClassChain, getMemberName } from './class-chain.js';
import type { DecoraftImports } from './decoraft-imports.js';
import type { Locate } from './positions.js';
import { findMethod, readHook } from './state-reader.js';

export const NO_EVOLUTION: EvolutionModel = { renamed: {}, dropped: [], migrate: undefined, faults: [] };

/** Reads `@field({ was })`, `static dropped` and `migrate()`. */
export function readEvolution(
  { classes }: ClassChain,
  imports: DecoraftImports,
  locate: Locate,
): EvolutionModel {
  const members = classes.flatMap((declaration) => declaration.getMembers());
  const fields = members.filter(Node.isPropertyDeclaration);
  const findStatic = (name: string) =>
    fields.filter((node) => node.isStatic() && getMemberName(node) === name);
  const faults: EvolutionModel['faults'][number][] = [];
  const report = (kind: 'unreadable' | 'version', node: Node): never[] => {
    faults.push({ kind, text: node.getText().split('\n')[0]!, position: locate(node) });
    return [];
  };
  const readText = (node: Node): string[] =>
    ts.isStringLiteralLike(node.compilerNode) ? [node.compilerNode.text] : report('unreadable', node);
  const renamed = fields.flatMap((node) =>
    findFormerName(node, imports)
      .flatMap(readText)
      .map((was) => [was, getMemberName(node)] as const),
  );
  const dropped = findStatic('dropped').flatMap((node) => {
    const list = node.getFirstDescendantByKind(ts.SyntaxKind.ArrayLiteralExpression);
    return list ? list.getElements().flatMap(readText) : report('unreadable', node);
  });
  for (const node of findStatic('version')) if (node.hasOverrideKeyword()) report('version', node);
  const migrate = findMethod(members, 'migrate');
  return {
    renamed: Object.fromEntries(renamed),
    dropped,
    faults,
    migrate: migrate && readMigrate(migrate, locate),
  };
}

/** Returns the value of `was`, or the decorator if it has none. */
function findFormerName(node: ClassMemberTypes, imports: DecoraftImports): readonly Node[] {
  return (Node.isDecoratable(node) ? node.getDecorators() : []).flatMap((decorator) => {
    const call = decorator.getCallExpression();
    if (imports.findName(call?.getExpression() ?? decorator.getExpression()) !== 'field') return [];
    return call?.getFirstDescendantByKind(ts.SyntaxKind.PropertyAssignment)?.getInitializer() ?? decorator;
  });
}

function readMigrate(node: MethodDeclaration, locate: Locate): MigrateModel {
  // By their names, because the types are generated only after this method is known.
  const [from, to] = [node.getParameters()[0]?.getTypeNode(), node.getReturnTypeNode()].map((type) =>
    Number(/State(\d+)\b/.exec(type?.getText() ?? '')?.[1]),
  );
  return {
    ...readHook(node, locate),
    from: to === from! + 1 ? from : undefined,
    reads: findReads(node),
    writes: findWrites(node),
    range: { path: node.getSourceFile().getFilePath(), start: node.getStart(), end: node.getEnd() },
  };
}

function findWrites(method: MethodDeclaration): readonly string[] | undefined {
  const old = method.getParameters()[0]?.getName();
  const names = method
    .getDescendantsOfKind(ts.SyntaxKind.ReturnStatement)
    .filter(({ compilerNode }) => ts.findAncestor(compilerNode, ts.isFunctionLike) === method.compilerNode)
    .flatMap(({ compilerNode: { expression } }) =>
      expression && ts.isObjectLiteralExpression(expression) ? expression.properties : undefined,
    )
    .filter((property) => property?.getText() !== `...${old}`)
    .map((property) => (property?.name && 'text' in property.name ? property.name.text : undefined));
  return names.every((name) => name !== undefined) ? names : undefined;
}

function findReads(method: MethodDeclaration): ReadonlySet<string> | undefined {
  const old = method.getParameters()[0]?.getNameNode();
  const uses = Node.isIdentifier(old)
    ? method
        .getDescendantsOfKind(ts.SyntaxKind.Identifier)
        .filter((use) => use !== old && use.getText() === old.getText())
    : [old];
  const names = uses.flatMap((use) => {
    const parent = use?.getParent();
    if (Node.isPropertyAccessExpression(parent)) return parent.getName();
    if (Node.isSpreadAssignment(parent)) return [];
    const pattern = Node.isVariableDeclaration(parent) ? parent.getNameNode() : use;
    if (!Node.isObjectBindingPattern(pattern)) return undefined;
    return pattern
      .getElements()
      .map((element) => (element.getPropertyNameNode() ?? element.getNameNode()).getText());
  });
  return names.every((name) => name !== undefined) ? new Set(names) : undefined;
}
