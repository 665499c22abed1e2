import { existsSync } from 'node:fs';
import { posix } from 'node:path';
import { defaultExclude, defineConfig, type Plugin } from 'vitest/config';

/**
 * vitest reads decorator flags only from a tsconfig that includes the file, so they are said here as well.
 */
const oxc = { decorator: { legacy: true } };

/** Built packages are loaded by Node itself, which is several times faster than through Vite. */
const server = { deps: { external: [/\/dist\/.*\.js$/] } };

/**
 * Tests import the sources of their own package, and run the built files: one copy of each module, loaded by
 * Node. Stack traces still name the sources.
 */
const runBuiltFiles: Plugin = {
  name: 'run-built-files',
  enforce: 'pre',
  resolveId(source, importer) {
    if (!importer || !source.startsWith('.') || !source.includes('/src/')) return undefined;
    const built = posix.join(posix.dirname(importer), source.replace('/src/', '/dist/'));
    return existsSync(built) ? built : undefined;
  },
};

/**
 * Files share their worker's process, which keeps loaded and optimised code. Tests must restore what they
 * change.
 */
const shared = {
  server,
  isolate: false,
  setupFiles: ['test/support/setup.ts'],
  // Simulations and compilers create much short-lived garbage: a larger young generation collects it less
  // often.
  execArgv: ['--expose-gc', '--min-semi-space-size=32', '--max-semi-space-size=64'],
  // These limits only end tests that hang. A busy computer must not reach them.
  testTimeout: 180_000,
  hookTimeout: 180_000,
  expect: { poll: { timeout: 60_000 } },
};

/** Tests that start processes, and others that take many seconds. `npm run check` leaves them out. */
const SLOW = '**/*.{process,slow}.test.ts';
const LOWER_LAYERS =
  'packages/decoraft/test/{base,protocol,raft,rpc,state-machine,client,host,service,server}';

/** The second group mostly waits for timeouts and other processes, so it has more workers than CI has cores. */
const project = (name: string, groupOrder: 0 | 1, include: string[], exclude: string[] = []) => ({
  oxc,
  plugins: [runBuiltFiles],
  test: {
    ...shared,
    name,
    include,
    exclude: [...defaultExclude, ...exclude],
    sequence: { groupOrder },
    maxWorkers: groupOrder === 0 ? 2 : 3,
  },
});

export default defineConfig({
  oxc,
  test: {
    projects: [
      project('fast', 0, [`${LOWER_LAYERS}/**/*.test.ts`, 'test/**/*.test.ts'], [SLOW]),
      project(
        'packages',
        0,
        ['packages/*/test/**/*.test.ts', 'codegen/test/**/*.test.ts'],
        [`${LOWER_LAYERS}/**`],
      ),
      // Real processes and disks. They run after the simulations, which would take the processor from them.
      project('system', 1, [`test/${SLOW}`, `${LOWER_LAYERS}/${SLOW}`]),
    ],
  },
});
