/** Reads the imports and exports of a file. */
import { ts } from 'ts-morph';
import { hasModifier, isErased } from '../read/fingerprint/bindings.js';
import { isKeptLoaded, listBoundNames } from './statements.js';

/** The name of an import that stands for the whole module. */
export const NAMESPACE = '*';
/** The same for the result of `require`, which is not a namespace for CommonJS code. */
export const REQUIRED = '=';
/** The variable of an `export default` without a name. */
export const DEFAULT_VARIABLE = '$$default';

export interface Import {
  readonly specifier: string;
  readonly name: string;
  /** Set for a namespace of which the code only reads these members. */
  readonly members?: readonly string[] | undefined;
}

/** A statement that loads another module. */
export interface Request {
  readonly specifier: string;
  /** Its variables; `undefined` if it loads the module whether or not any is used. */
  readonly variables: readonly string[] | undefined;
  /** Whether it has the form `import 'name'`. */
  readonly isBare: boolean;
  readonly isKept: boolean;
}

export interface ModuleShape {
  readonly requests: Request[];
  /** By their variables. */
  readonly imports: Map<string, Import>;
  /** For each exported name, a variable or the export of another module. Some may only be types. */
  readonly exports: Map<string, string | Import>;
  /** The specifiers of `export *`. */
  readonly stars: string[];
}

export function readShape(file: ts.SourceFile): ModuleShape {
  const shape: ModuleShape = { requests: [], imports: new Map(), exports: new Map(), stars: [] };
  for (const node of file.statements.filter((each) => !isErased(each))) {
    if (ts.isImportDeclaration(node)) readImport(node, shape);
    else if (ts.isExportDeclaration(node)) readExport(node, shape);
    else if (ts.isExportAssignment(node))
      shape.exports.set(
        'default',
        ts.isIdentifier(node.expression) ? node.expression.text : DEFAULT_VARIABLE,
      );
    else if (hasModifier(node, ts.SyntaxKind.DefaultKeyword))
      shape.exports.set('default', listBoundNames(node)[0] ?? DEFAULT_VARIABLE);
    else if (hasModifier(node, ts.SyntaxKind.ExportKeyword))
      for (const name of listBoundNames(node)) shape.exports.set(name, name);
  }
  return shape;
}

function readImport(node: ts.ImportDeclaration, { imports, requests }: ModuleShape): void {
  const { importClause: clause } = node;
  if (clause?.phaseModifier === ts.SyntaxKind.TypeKeyword) return;
  const specifier = (node.moduleSpecifier as ts.StringLiteral).text;
  const names = new Map<string, string>(clause?.name ? [[clause.name.text, 'default']] : []);
  const bindings = clause?.namedBindings;
  if (bindings && ts.isNamespaceImport(bindings)) names.set(bindings.name.text, NAMESPACE);
  else
    for (const { isTypeOnly, name, propertyName = name } of bindings?.elements ?? [])
      if (!isTypeOnly) names.set(name.text, propertyName.text);
  for (const [variable, name] of names) imports.set(variable, { specifier, name });
  requests.push({
    specifier,
    variables: clause && [...names.keys()],
    isBare: !clause,
    isKept: isKeptLoaded(node),
  });
}

function readExport(node: ts.ExportDeclaration, { exports, requests, stars }: ModuleShape): void {
  const { exportClause: clause } = node;
  const specifier = (node.moduleSpecifier as ts.StringLiteral | undefined)?.text;
  const isNamed = clause !== undefined && ts.isNamedExports(clause);
  const values = isNamed ? clause.elements.filter(({ isTypeOnly }) => !isTypeOnly) : [];
  if (node.isTypeOnly || (isNamed && values.length === 0)) return;
  for (const { name, propertyName = name } of values)
    exports.set(
      name.text,
      specifier === undefined ? propertyName.text : { specifier, name: propertyName.text },
    );
  if (specifier === undefined) return;
  if (!clause) stars.push(specifier);
  else if (!isNamed) exports.set(clause.name.text, { specifier, name: NAMESPACE });
  requests.push({ specifier, variables: undefined, isBare: false, isKept: isKeptLoaded(node) });
}
