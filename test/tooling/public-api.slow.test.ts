import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { describe, expect, it, onTestFinished } from 'vitest';
import { PAGES } from '../support/documentation.js';

const root = fileURLToPath(new URL('../..', import.meta.url));

interface EntryPoint {
  /** As users import it. */
  readonly name: string;
  /** Its built declarations. */
  readonly path: string;
}

function listEntryPoints(folder: string): readonly EntryPoint[] {
  const manifest = JSON.parse(readFileSync(posix.join(root, folder, 'package.json'), 'utf8')) as {
    readonly name: string;
    readonly exports: Readonly<Record<string, string | { readonly default: string }>>;
  };
  return Object.entries(manifest.exports)
    .map(([subpath, target]) => [subpath, typeof target === 'string' ? target : target.default] as const)
    .filter(([subpath, file]) => file.endsWith('.js') && !subpath.startsWith('./internal/'))
    .map(([subpath, file]) => ({
      name: posix.join(manifest.name, subpath),
      path: posix.join(root, folder, file.replace(/\.js$/, '.d.ts')),
    }));
}

const libraries = [
  'packages/decoraft',
  'packages/collections',
  'packages/react',
  'packages/better-auth',
].flatMap(listEntryPoints);
const mainEntryPoints = libraries.filter(({ name }) => /^decoraft(?:\/server|\/client)?$/.test(name));
const entryPoints = [...libraries, ...['packages/cli', 'codegen'].flatMap(listEntryPoints)];
const program = ts.createProgram(
  entryPoints.map(({ path }) => path),
  { module: ts.ModuleKind.NodeNext },
);
const checker = program.getTypeChecker();
const printer = ts.createPrinter({ removeComments: true });

const resolveAlias = (symbol: ts.Symbol): ts.Symbol =>
  symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol;

/** Returns the exports of an entry point, sorted by name. */
function listExports({ path }: EntryPoint): readonly { readonly name: string; readonly symbol: ts.Symbol }[] {
  const module = checker.getSymbolAtLocation(program.getSourceFile(path)!)!;
  return checker
    .getExportsOfModule(module)
    .map((symbol) => ({ name: symbol.name, symbol: resolveAlias(symbol) }))
    .toSorted((left, right) => (left.name < right.name ? -1 : 1));
}

function printDeclarations({ declarations = [] }: ts.Symbol): string {
  const print = (node: ts.Node): string =>
    printer.printNode(ts.EmitHint.Unspecified, node, node.getSourceFile());
  // `npm pack` replaces `#layer` by a relative path, so the listing has neither.
  return declarations
    .map((node) => (ts.isVariableDeclaration(node) ? `const ${print(node)};` : print(node)))
    .join('\n')
    .replaceAll(/^export (declare )?|^ +#private;\n|import\("[#.][^"]*"\)\./gm, '');
}

/**
 * Returns our own top-level declarations that the declarations of `symbol` name. Users cannot construct a class that
 * is not exported, and its members would lead to all internals. So such a class only counts as a base class.
 */
function listReferences({ declarations = [] }: ts.Symbol): readonly ts.Symbol[] {
  const references: ts.Symbol[] = [];
  const visit = (node: ts.Node): void => {
    if (ts.getJSDocTags(node).some(({ tagName }) => tagName.text === 'internal')) return;
    const named = ts.isIdentifier(node) ? checker.getSymbolAtLocation(node) : undefined;
    const symbol = named && resolveAlias(named);
    const isOpaque =
      symbol && symbol.flags & ts.SymbolFlags.Class && !ts.isExpressionWithTypeArguments(node.parent);
    if (!isOpaque && symbol?.declarations?.some(isOwnStatement)) references.push(symbol);
    ts.forEachChild(node, visit);
  };
  declarations.forEach(visit);
  return references;
}

function isOwnStatement(node: ts.Declaration): boolean {
  if (node.getSourceFile().fileName.includes('/node_modules/')) return false;
  return ts.isVariableDeclaration(node) || (node.parent && ts.isSourceFile(node.parent));
}

/**
 * Returns a module that exports each name of an entry point, and each public member of its types, without a
 * type annotation. To declare that module, the compiler must name all types of these signatures.
 */
function createConsumer(entryPoint: EntryPoint): string {
  const expressions = listExports(entryPoint).flatMap(({ name, symbol }) => {
    const isType = (symbol.flags & ts.SymbolFlags.Type) !== 0;
    if (!isType) return [`[api.${name}][0]`];
    const typeParameters = ts.getEffectiveTypeParameterDeclarations(
      symbol.declarations?.[0] as ts.DeclarationWithTypeParameters,
    );
    const typeArguments = typeParameters.length > 0 ? `<${typeParameters.map(() => 'any').join(', ')}>` : '';
    return checker
      .getDeclaredTypeOfSymbol(symbol)
      .getProperties()
      .filter((member) => /^[a-z]\w*$/.test(member.name) && isPublic(member))
      .map((member) => `create<api.${name}${typeArguments}>().${member.name}`);
  });
  return [
    `import * as api from '${entryPoint.name}';`,
    'declare function create<Value>(): Value;',
    ...expressions.map((expression, at) => `export const value${at} = ${expression};`),
  ].join('\n');
}

function isPublic(member: ts.Symbol): boolean {
  if (member.getJsDocTags().some(({ name }) => name === 'internal')) return false;
  const modifiers = member.valueDeclaration ? ts.getCombinedModifierFlags(member.valueDeclaration) : 0;
  return (modifiers & ts.ModifierFlags.NonPublicAccessibilityModifier) === 0;
}

/** Test helpers as users export them. */
const FIXTURES = `import { StateMachine } from 'decoraft';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
export class Cart extends StateMachine {}
export const createCart = () => testMachine(new Cart());
export const createCarts = () => testMachine(entities(Cart), { receivers: { other: new Cart() } });`;

describe('the public API', () => {
  it('has at most 160 names in the three main entry points', () => {
    expect(mainEntryPoints).toHaveLength(3);
    expect(mainEntryPoints.flatMap(listExports).length).toBeLessThanOrEqual(160);
  });

  // The compiler finds a type that no entry point exports through `decoraft/internal/*`. If this test fails,
  // export the type from the `index.ts` of its layer.
  it('lets a project with `declaration: true` export whatever it receives', { tags: 'long' }, () => {
    const project = mkdtempSync(posix.join(tmpdir(), 'decoraft-declarations-'));
    onTestFinished(() => rmSync(project, { recursive: true }));
    // A copy, because the compiler may name any file of a linked package by a relative path.
    for (const path of ['package.json', 'dist']) {
      cpSync(
        posix.join(root, 'packages/decoraft', path),
        posix.join(project, 'node_modules/decoraft', path),
        {
          recursive: true,
          filter: (source) => !/\.(?:js|map)$/.test(source),
        },
      );
    }
    // `Cluster` inherits from this package.
    const emitter = 'node_modules/eventemitter3';
    cpSync(posix.join(root, emitter), posix.join(project, emitter), { recursive: true });
    const consumers = mainEntryPoints.map((entryPoint, at) => {
      const path = posix.join(project, `consumer${at}.mts`);
      writeFileSync(path, createConsumer(entryPoint));
      return path;
    });
    const fixtures = posix.join(project, 'fixtures.mts');
    writeFileSync(fixtures, FIXTURES);
    consumers.push(fixtures);
    // One program for each, because a project may import only one of the entry points.
    const problems = consumers.flatMap((path) => {
      const options = { module: ts.ModuleKind.NodeNext, declaration: true, strict: true };
      const consumer = ts.createProgram([path], options);
      const file = consumer.getSourceFile(path);
      return [...consumer.getSemanticDiagnostics(file), ...consumer.getDeclarationDiagnostics(file)];
    });
    expect(problems.map(({ messageText }) => ts.flattenDiagnosticMessageText(messageText, ' '))).toEqual([]);
  });

  // After an intended change: `npx vitest run public-api --update`.
  it('is as public-api.txt lists it', async () => {
    /** The first entry point that exports each declaration. */
    const listed = new Map<ts.Symbol, string>();
    const sections = entryPoints.map((entryPoint) => {
      const lines = listExports(entryPoint).map(({ name, symbol }) => {
        if (listed.has(symbol)) return `${name}: as in ${listed.get(symbol)}`;
        listed.set(symbol, entryPoint.name);
        return (name === symbol.name ? '' : `${name}: `) + printDeclarations(symbol);
      });
      return `## ${entryPoint.name}\n\n${lines.join('\n')}\n`;
    });
    const reachable = new Set(listed.keys());
    for (const symbol of reachable) for (const reference of listReferences(symbol)) reachable.add(reference);
    const unexported = [...reachable].filter((symbol) => !listed.has(symbol)).map(printDeclarations);
    sections.push(
      `## Not exported, but named by the declarations above\n\n${unexported.toSorted().join('\n')}\n`,
    );
    await expect(sections.join('\n')).toMatchFileSnapshot('public-api.txt');
  });

  it('has no function, class or constant that the documentation omits', () => {
    const pages = [...PAGES].filter(([path]) => !path.startsWith('docs/contributing/'));
    const words = new Set(pages.flatMap(([, text]) => text.match(/\w+/g) ?? []));
    const forUsers = libraries.filter(({ name }) => !name.startsWith('decoraft/generated/'));
    const values = forUsers.flatMap(listExports).filter(({ symbol }) => symbol.flags & ts.SymbolFlags.Value);
    expect(values.map(({ name }) => name).filter((name) => !words.has(name))).toEqual([]);
  });
});
