import { isBuiltin } from 'node:module';
import { isAbsolute } from 'node:path';
import { ts } from 'ts-morph';
import { type Bundle, isDecoraft, LAYER, RELEASE } from '../bundler.js';
import type { Build } from '../releases/plan.js';
import { relativePath } from './imports.js';
import { emitTableLiteral } from './operations.js';
import { emitFacts } from './registration.js';
import { indent, quote } from './source-text.js';

/**
 * Emits a module whose default export is a `Release`. The bundle runs inside a function, because most releases
 * are never needed again. Own names start with `$$`, so that the bundle does not hide them.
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
  const { body, className, imports } = splitModule(bundle.text, locate);
  // Other modules are optional ones that the bundler has not found.
  const required = bundle.required.filter((name) => isBuiltin(name) || isDecoraft(name, false));
  return [
    `import { defineOperations as $$define, type Release as $$Release } from ${locate(isAbsolute(runtime) ? '../state-machine/index.js' : runtime)};`,
    ...imports,
    ...required.map(
      (name, at) => `import ${isBuiltin(name) ? '' : '* as '}$$module${at} from ${quote(name)};`,
    ),
    '',
    'let $$class;',
    `const $$release: $$Release = { id: '${code.id}', load: () => ($$class ??= $$load()) };`,
    'export default $$release;',
    '',
    '// prettier-ignore',
    'function $$load() {',
    ...(bundle.required.length > 0 ? emitRequire(required) : []),
    body.trim(),
    '',
    `return $$define(${className}, ${emitTableLiteral(model, version)}, {`,
    ...indent(emitFacts(build)),
    '});',
    '}',
    '',
  ].join('\n');
}

function emitRequire(names: readonly string[]): readonly string[] {
  const cases = names.map((name, at) => `if (name === ${quote(name)}) return $$module${at};`);
  return [
    'function require(name) {',
    ...indent([...cases, "throw new Error('Cannot find module ' + name);"]),
    '}',
  ];
}

/** Separates the statements that must stay at the top level. */
function splitModule(text: string, locate: (specifier: string) => string) {
  const file = ts.createSourceFile('bundle.js', text, ts.ScriptTarget.Latest);
  const module = { imports: [] as string[], body: '', className: '' };
  for (const statement of file.statements) {
    if (ts.isExportDeclaration(statement)) {
      module.className = (statement.exportClause as ts.NamedExports).elements[0]!.propertyName!.text;
    } else if (ts.isImportDeclaration(statement)) {
      const specifier = statement.moduleSpecifier as ts.StringLiteral;
      const start = text.slice(statement.getStart(file), specifier.getStart(file));
      module.body += text.slice(statement.pos, statement.getStart(file)).trimEnd();
      if (RELEASE.test(specifier.text)) module.body += `\nvar ${/ as (\w+)/.exec(start)![1]};`;
      else module.imports.push(start + locate(specifier.text) + text.slice(specifier.end, statement.end));
    } else module.body += statement.getFullText(file);
  }
  return module;
}
