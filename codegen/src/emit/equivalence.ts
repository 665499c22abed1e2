/** Users run formatters, sorters of imports and tools for licence headers over all files, also over generated ones. */
import { ts } from 'ts-morph';
import { hasConflictMarkers } from '../conflicts.js';
import { readHeader } from './source-text.js';

/** Whether a file on disk differs from the generated text only by the changes of such tools. */
export function isEquivalent(path: string, actual: string, expected: string): boolean {
  if (hasConflictMarkers(actual) || readHeader(actual) !== readHeader(expected)) return false;
  const read = path.endsWith('.json') ? JSON.parse : describeFile;
  return JSON.stringify(read(actual)) === JSON.stringify(read(expected));
}

function describeFile(text: string): unknown {
  const file = ts.createSourceFile('generated.ts', text, ts.ScriptTarget.Latest, true);
  const links = file.statements.filter(isLink).flatMap(describeLink);
  const others = file.statements.filter((statement) => !isLink(statement));
  return [links.toSorted(), others.map(describeNode)];
}

function isLink(node: ts.Node): node is ts.ImportDeclaration | ts.ExportDeclaration {
  return ts.isImportDeclaration(node) || ts.isExportDeclaration(node);
}

/** Returns one text for each imported name, because tools also split and join imports. */
function describeLink(statement: ts.ImportDeclaration | ts.ExportDeclaration): readonly string[] {
  const bindings = ts.isImportDeclaration(statement) ? statement.importClause?.namedBindings : undefined;
  if (!bindings || !ts.isNamedImports(bindings)) return [JSON.stringify(describeNode(statement))];
  return bindings.elements.map((element) =>
    JSON.stringify([statement.moduleSpecifier!, element].map(describeNode)),
  );
}

function describeNode(node: ts.Node): unknown {
  if (ts.isParenthesizedExpression(node)) return describeNode(node.expression);
  if (ts.isParenthesizedTypeNode(node)) return describeNode(node.type);
  // A leading `|` makes a union of one type.
  if (ts.isUnionTypeNode(node) && node.types.length === 1) return describeNode(node.types[0]!);
  if ('text' in node) {
    // The name of a property may gain or lose its quotes.
    const isName = 'name' in node.parent && node.parent.name === node;
    return isName ? node.text : [node.kind, node.text];
  }
  const children: unknown[] = [];
  node.forEachChild((child) => void children.push(describeNode(child)));
  return [node.kind, 'operator' in node && node.operator, listDocumentedWords(node), children];
}

function listDocumentedWords(node: ts.Node): readonly string[] {
  const trivia = node.getFullText().slice(0, node.getLeadingTriviaWidth());
  // A licence comes before the header, at the start of the file.
  const [comment = ''] = node.pos === 0 ? [] : (/\/\*\*[^]*\*\//.exec(trivia) ?? []);
  return comment.match(/[^\s*]+/g) ?? [];
}
