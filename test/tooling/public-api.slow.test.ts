import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { describe, expect, it } from 'vitest';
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
    readonly exports: Readonly<Record<string, string>>;
  };
  return Object.entries(manifest.exports)
    .filter(([subpath, file]) => file.endsWith('.js') && !subpath.startsWith('./internal/'))
    .map(([subpath, file]) => ({
      name: posix.join(manifest.name, subpath),
      path: posix.join(root, folder, file.replace(/\.js$/, '.d.ts')),
    }));
}

const libraries = ['packages/decoraft', 'packages/collections', 'packages/react'].flatMap(listEntryPoints);
const entryPoints = [...libraries, ...['packages/cli', 'codegen'].flatMap(listEntryPoints)];
const program = ts.createProgram(
  entryPoints.map(({ path }) => path),
  { module: ts.ModuleKind.NodeNext },
);
const checker = program.getTypeChecker();
const printer = ts.createPrinter({ removeComments: true });

/** Returns the exports of an entry point, sorted by name. */
function listExports({ path }: EntryPoint): readonly { readonly name: string; readonly symbol: ts.Symbol }[] {
  const module = checker.getSymbolAtLocation(program.getSourceFile(path)!)!;
  return checker
    .getExportsOfModule(module)
    .map((symbol) => ({
      name: symbol.name,
      symbol: symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol,
    }))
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

describe('the public API', () => {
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
    await expect(sections.join('\n')).toMatchFileSnapshot('public-api.txt');
  });

  it('has no function, class or constant that the documentation omits', () => {
    const pages = [...PAGES].filter(([path]) => !path.startsWith('docs/contributing/'));
    const words = new Set(pages.flatMap(([, text]) => text.match(/\w+/g) ?? []));
    const values = libraries.flatMap(listExports).filter(({ symbol }) => symbol.flags & ts.SymbolFlags.Value);
    expect(values.map(({ name }) => name).filter((name) => !words.has(name))).toEqual([]);
  });
});
