/**
 * The output of `tsc` has no sources to compare with its generated files. But a node can note which compiled
 * code belonged to these files when it last ran. Bundles are left out: any edit may rename their variables.
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { DecoraftError, getErrorMessage, type Logger } from '../base/index.js';
import { hashSource } from '../protocol/index.js';
import { type ClassDefinition, listGeneratedClasses } from '../state-machine/index.js';
import { isInstalled, toPath } from './paths.js';

const FILE_NAME = 'compiled-code';

interface CompiledClass {
  readonly name: string;
  /** The class, and a hash of the sources that the generator has read. */
  readonly generated: string;
  /** The same, and a hash of the compiled files. */
  readonly line: string;
}

/** Later builds do not reach a class that is loaded already. */
const known = new WeakMap<ClassDefinition, readonly CompiledClass[]>();

/**
 * Compares the compiled classes of this process with those that have run on a data directory. Call the result
 * once the node holds the directory, to note them.
 *
 * @throws DecoraftError `SchemaMismatch` if code has changed, but its generated files have not.
 */
export function checkCompiledCode(dataDir: string, logger: Logger): () => void {
  const classes = listGeneratedClasses().flatMap((definition) => {
    if (!known.has(definition)) known.set(definition, readCompiled(definition));
    return known.get(definition)!;
  });
  const path = join(dataDir, FILE_NAME);
  const noted = read(path).split('\n').filter(Boolean);
  const added = classes.filter(({ line }) => !noted.includes(line));
  const stale = added.find(({ generated }) => noted.some((line) => line.startsWith(generated)))?.name;
  if (stale !== undefined) {
    const message =
      `the compiled code of ${stale} has changed, but its generated files have not; ` +
      `run \`npx decoraft release\` and build again. If only the compiler has changed, delete ${path}`;
    throw new DecoraftError('SchemaMismatch', message, { data: { stale } });
  }
  return () => {
    if (added.length === 0) return;
    try {
      writeFileSync(`${path}.new`, [...noted, ...added.map(({ line }) => line)].join('\n'), { flush: true });
      renameSync(`${path}.new`, path);
    } catch (thrown) {
      // A full disk must not keep a node from starting.
      logger.log('warn', `could not write ${path}`, { reason: getErrorMessage(thrown) });
    }
  };
}

function readCompiled({
  isBuiltIn,
  origin = '',
  sources = {},
  table,
}: ClassDefinition): readonly CompiledClass[] {
  // The user cannot generate the classes of Decoraft.
  if (isBuiltIn || isInstalled({ origin }) || !/\.operations\.[cm]?js$/.test(origin)) return [];
  const directory = dirname(toPath(origin));
  const files = Object.keys(sources).filter((source) => source.startsWith('.'));
  const code = files.map((source) => read(join(directory, source.replace(/tsx?$/, 'js'))));
  const generated = `${table.machine} ${hashSource(JSON.stringify(sources))} `;
  return [{ name: table.machine, generated, line: generated + hashSource(code.join()) }];
}

const read = (path: string): string => (existsSync(path) ? readFileSync(path, 'utf8') : '');
