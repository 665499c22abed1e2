import { isWorkflow } from 'decoraft/internal/protocol';
import { readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { isAbsolute, relative } from 'pathe';
import { ts } from 'ts-morph';
import { type Bundle, IMPORT_META, isDecoraft, LAYER } from '../bundler.js';
import { digest } from '../digest.js';
import type { Build } from '../releases/plan.js';
import { listImportedNames, type MappedCode, type Script, toScript } from '../releases/script.js';
import { relativePath } from './imports.js';
import { emitTableLiteral } from './operations.js';
import { emitFacts } from './registration.js';
import { indent, quote } from './source-text.js';

/** The values that a module has without an import, and that a script must receive. */
const MODULE_VALUES = {
  [IMPORT_META]: 'import.meta',
  __dirname: "typeof __dirname === 'string' ? __dirname : undefined",
  __filename: "typeof __filename === 'string' ? __filename : undefined",
};

/**
 * Emits a module whose default export is a `Release`. The bundle is a string, so that the compiler and bundler
 * of the user change neither its behaviour nor its lines. It runs on demand, because most releases are never
 * needed again. Own names start with `$$`, so that the bundle does not hide them.
 */
export function emitRelease(build: Build, bundle: Bundle): string {
  const { code, directory, model, version } = build;
  const runtime = model.runtime.machine;
  const locate = (specifier: string): string =>
    quote(
      isAbsolute(runtime)
        ? specifier.replace(LAYER, (_, layer) =>
            relativePath(`${directory}/file`, `${runtime}/../../${layer}`),
          )
        : specifier,
    );
  const locateLayer = (layer: string): string =>
    locate(isAbsolute(runtime) ? `../${layer}/index.js` : runtime);
  const script = toScript(bundle, { tracksGenerators: isWorkflow(build) });
  // Other modules are optional ones that the bundler has not found.
  const required = bundle.required.filter((name) => isBuiltin(name) || isDecoraft(name, false));
  const statements = [
    `import { callGuard as $$guard } from ${locateLayer('base')};`,
    `import { defineOperations as $$define, runScript as $$run, type Release as $$Release } from ${locateLayer('state-machine')};`,
    ...script.imports.map((statement) => emitImport(statement, locate)),
    ...required.map(
      (name, at) => `import ${isBuiltin(name) ? '' : '* as '}$$module${at} from ${quote(name)};`,
    ),
    'let $$class;',
    `const $$release: $$Release = { id: '${code.id}', load: () => ($$class ??= $$load()) };`,
    'export default $$release;',
  ];
  return [
    emitInputsComment(build, bundle),
    ...statements.map(keepFormat),
    '',
    keepFormat('function $$load() {'),
    ...(bundle.required.length > 0 ? emitRequire(required) : []),
    ...emitScript(script, build, bundle),
    '',
    `return $$define($$run($$script), ${emitTableLiteral(model, version)}, {`,
    ...indent(emitFacts(build)),
    '});',
    '}',
    '',
  ].join('\n');
}

/** Identifies all that a draft is made from. Adding the guards to a large package takes seconds. */
export function emitInputsComment({ code, source }: Build, bundle: Bundle): string {
  const generator = readFileSync(new URL('../../package.json', import.meta.url), 'utf8');
  return `// Inputs: ${digest(generator, source, code, bundle.hash)}`;
}

function emitImport(statement: ts.ImportDeclaration, locate: (specifier: string) => string): string {
  const specifier = statement.moduleSpecifier as ts.StringLiteral;
  return statement.getText().replace(specifier.getText(), () => locate(specifier.text));
}

function emitRequire(names: readonly string[]): readonly string[] {
  const cases = names.map((name, at) => `if (name === ${quote(name)}) return $$module${at};`);
  return [
    'function $$require(name) {',
    ...indent([...cases, "throw new Error('Cannot find module ' + name);"]),
    '}',
  ];
}

function emitScript(
  { code, imports, lines, sources }: Script,
  build: Build,
  bundle: Bundle,
): readonly string[] {
  const variables = [
    '$$guard',
    ...imports.flatMap(listImportedNames),
    ...(bundle.required.length > 0 ? ['require: $$require'] : []),
    ...Object.entries(MODULE_VALUES).flatMap(([name, value]) =>
      code.includes(name) ? `${name}: ${value}` : [],
    ),
  ];
  // The directory of a package depends on the package manager.
  const paths = sources.map((path) => relative(build.root, path).replace(/.*\/(?=node_modules\/)/, ''));
  return [
    'const $$script = {',
    `  release: ${build.code.release},`,
    `  variables: { ${variables.join(', ')} },`,
    `  realm: ${emitRealm(imports)},`,
    ...emitMappedCode({ code, lines, sources: paths }),
    '};',
  ];
}

/** Emits `RealmOptions`, with which a release has its own clock, random numbers, time zone and locale. */
function emitRealm(statements: readonly ts.ImportDeclaration[]): string {
  const imports = statements.flatMap((statement) => {
    const module = (statement.moduleSpecifier as ts.StringLiteral).text;
    if (!isBuiltin(module)) return [];
    const bindings = statement.importClause?.namedBindings;
    const named = bindings && ts.isNamedImports(bindings) ? bindings.elements : [];
    const members = new Map(named.map(({ name, propertyName = name }) => [name.text, propertyName.text]));
    return listImportedNames(statement).map((name) => {
      const member = members.get(name) ?? 'default';
      return `${name}: ${quote(member === 'default' ? module : `${module}.${member}`)}`;
    });
  });
  return imports.length > 0 ? `{ version: 1, imports: { ${imports.join(', ')} } }` : '{ version: 1 }';
}

/** Emits the properties of some code in an object literal. */
export function emitMappedCode({ code, lines, sources }: MappedCode): readonly string[] {
  return [
    '  code: `\\',
    `${code.replaceAll(/[\\`]|\$\{/g, '\\$&')}\`,`,
    `  sources: [${sources.map((path) => quote(path)).join(', ')}],`,
    '  lines: `',
    `${lines.join(' ').replaceAll(/(.{100}\S*) /g, '$1\n')}\`,`,
  ];
}

/** Prettier and oxfmt have no comment that excludes a whole file. */
export function keepFormat(statement: string): string {
  return `// prettier-ignore\n${statement}`;
}
