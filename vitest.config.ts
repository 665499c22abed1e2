/**
 * Assigns each test to a tier; see `docs/contributing/tests.md`. `fast` takes every test that no other tier
 * claims, so no test can be left out.
 */
import { existsSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { globSync } from 'tinyglobby';
import { defaultExclude, defineConfig, type Plugin } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';

const ROOT = fileURLToPath(new URL('.', import.meta.url));
const ALL = ['test/**/*.test.ts', 'packages/*/test/**/*.test.ts', 'codegen/test/**/*.test.ts'];

/** Tests of packed packages and examples, and those that need a browser, promtool, git or other compilers. */
const PACKAGES = [
  'test/{examples,tooling,web}/**/*.{process,slow}.test.ts',
  'test/toolkit/dashboard/{collections.slow,dashboards}.test.ts',
  'test/features/monitoring/{alerts,probes}.test.ts',
  'packages/cli/test/{check,release,vite}.test.ts',
  'packages/decoraft/test/toolkit/state-machine/conventions.test.ts',
  'codegen/test/compiles.test.ts',
];

/** Files that start processes, or whose tests take seconds. */
const FAULTS = ALL.map((pattern) => pattern.replace('.test.ts', '.{process,slow}.test.ts'));

const tags = [
  { name: 'slow', description: 'Runs in `faults`, although its file belongs to `fast`.' },
  { name: 'sampled', description: 'Runs a few of its random cases in its tier, and all of them in `long`.' },
  { name: 'long', description: 'Runs only in `long`, whichever tier its file belongs to.' },
];

/** Only these files are loaded again for their tagged tests. A tag must be written out in the test file. */
const TAGGED = { slow: findTagged('slow'), sampled: findTagged('sampled'), long: findTagged('long') };

function findTagged(tag: string): string[] {
  const paths = globSync(ALL, { cwd: ROOT, ignore: defaultExclude });
  return paths.filter((path) => readFileSync(ROOT + path, 'utf8').includes(`tags: '${tag}'`));
}

/**
 * vitest reads decorator flags only from a tsconfig that includes the file, so they are said here as well.
 */
const oxc = { decorator: { legacy: true } };

/** Built packages are loaded by Node itself, which is several times faster than through Vite. */
const server = { deps: { external: [/\/dist\/.*\.js$/] } };

/**
 * Tests import the sources of their own package, and run the built files: one copy of each module, loaded by
 * Node. For `decoraft`, that is the copy in the chunks: see `scripts/bundle.mjs`. Stack traces still name the
 * sources.
 */
const runBuiltFiles: Plugin = {
  name: 'run-built-files',
  enforce: 'pre',
  resolveId(source, importer) {
    if (!importer || !source.startsWith('.') || !/\/(?:src|dist)\//.test(source)) return undefined;
    const built = posix.join(posix.dirname(importer), source.replace('/src/', '/dist/'));
    const candidates = ['bundled/', 'unexported/', ''].map((folder) =>
      built.replace('/packages/decoraft/dist/', `$&${folder}`),
    );
    return candidates.find((path) => existsSync(path));
  },
};

/**
 * Files share their worker's process, which keeps loaded and optimised code. Tests must restore what they
 * change.
 */
const shared = {
  server,
  tags,
  isolate: false,
  setupFiles: ['test/support/setup.ts'],
  execArgv: [
    '--expose-gc',
    // Simulations and compilers create much short-lived garbage: a larger young generation collects it less
    // often.
    '--min-semi-space-size=32',
    '--max-semi-space-size=64',
    // The other workers occupy the cores that a parallel collection would use.
    '--single-threaded-gc',
    // Most tests end before deep inlining has repaid its compilation.
    '--max-inlined-bytecode-size-cumulative=100',
  ],
  // These limits only end tests that hang. A busy computer must not reach them.
  testTimeout: 180_000,
  hookTimeout: 180_000,
  expect: { poll: { timeout: 60_000 } },
};

const project = (name: string, include: string[], exclude: string[], tagsFilter: string) => ({
  oxc,
  plugins: [runBuiltFiles],
  test: {
    ...shared,
    name,
    include,
    exclude: [...defaultExclude, ...exclude],
    tagsFilter: [tagsFilter],
    provide: { taggedFiles: TAGGED },
    // The later tiers often wait for timeouts and other processes, so they have more workers than CI has
    // cores.
    sequence: { groupOrder: name === 'fast' ? 0 : 1 },
    maxWorkers: name === 'fast' ? 2 : 3,
  },
});

const projects = [
  project('fast', ALL, [...PACKAGES, ...FAULTS], '!slow && !long'),
  project('packages', PACKAGES, [], '!long'),
  project('faults', FAULTS, PACKAGES, '!long'),
  project('faults:tagged', TAGGED.slow, [...PACKAGES, ...FAULTS], 'slow && !long'),
  project('long', [...TAGGED.long, ...TAGGED.sampled], [], 'long || sampled'),
];

/** Keeps the order of `projects`: the longest files start first, so that no core is idle at the end. */
class ProjectSequencer extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // oxlint-disable-next-line unicorn/no-array-sort -- This is not an array.
    const sorted = await super.sort(files);
    return projects.flatMap(({ test }) => sorted.filter((file) => file.project.name === test.name));
  }
}

export default defineConfig({
  oxc,
  test: { projects, globalSetup: 'test/support/global-setup.mjs', sequence: { sequencer: ProjectSequencer } },
});
