import { existsSync } from 'node:fs';
import { posix } from 'node:path';
import { defineConfig, type Plugin } from 'vitest/config';

/** vitest reads decorator flags only from a tsconfig that includes the file, so they are said here as well. */
const oxc = { decorator: { legacy: true } };

/** Built packages are loaded by Node itself, which is several times faster than through Vite. */
const server = { deps: { external: [/\/dist\/.*\.js$/] } };

/**
 * Tests import the sources of their own package, and run the built files: one copy of each module, loaded by Node.
 * Stack traces still name the sources.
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

/** Files share their worker's process, which keeps loaded and optimised code. Tests must restore what they change. */
const shared = { server, isolate: false, setupFiles: ['test/support/seeds.ts'] };

export default defineConfig({
  oxc,
  test: {
    projects: [
      {
        oxc,
        plugins: [runBuiltFiles],
        test: {
          ...shared,
          name: 'packages',
          include: ['packages/*/test/**/*.test.ts', 'codegen/test/**/*.test.ts'],
          testTimeout: 180_000,
          maxWorkers: 2,
          sequence: { groupOrder: 0 },
        },
      },
      {
        oxc,
        plugins: [runBuiltFiles],
        test: {
          ...shared,
          // Real processes and disks. They run after the simulations, which would take the processor from them.
          name: 'system',
          include: ['test/**/*.test.ts'],
          testTimeout: 180_000,
          hookTimeout: 120_000,
          maxWorkers: 2,
          sequence: { groupOrder: 1 },
        },
      },
    ],
  },
});
