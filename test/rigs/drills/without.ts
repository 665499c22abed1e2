/**
 * `npm run drill -- without [FEATURE...]`: deletes a feature in a copy of the repository. The rest must compile, and
 * pass the demo. If the tables below must grow, the feature has leaked out of its folder.
 */
import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { copyRepository } from '../mutations/mutant.js';

const SOURCES = 'packages/decoraft/src';
const CLI = 'packages/cli/src';
const CONSOLE = 'packages/decoraft/console-page';
const PROJECTS = ['packages/decoraft', 'codegen', 'packages/cli', 'packages/collections', CONSOLE];

interface Removal {
  /** The folder of the feature, its entry point, its commands and its views. */
  readonly paths: readonly string[];
  /** Its lines in the lists of other files. */
  readonly lines: Readonly<Record<string, RegExp>>;
}

const REMOVALS: Readonly<Record<string, Removal>> = {
  erasure: {
    paths: [`${SOURCES}/features/erasure`, `${CLI}/cluster/erase.ts`],
    lines: {
      [`${SOURCES}/node/features.ts`]: /^.*(?:features\/erasure|ErasureRepeater).*\n| erasure,/gm,
      [`${CLI}/command-list.ts`]: /^ +erase: \{\n.*\n.*\n.*\n/gm,
    },
  },
  repair: {
    paths: [`${SOURCES}/features/repair`, `${CLI}/history/repair`],
    lines: {
      [`${SOURCES}/node/features.ts`]: /^.*features\/repair.*\n| repair,/gm,
      [`${SOURCES}/node/program.ts`]: /^.*CorrectedReplay.*\n/gm,
      [`${CLI}/command-list.ts`]: /^ +repair: \{\n.*\n.*\n.*\n/gm,
      [`${CLI}/history/replay.ts`]: /^.*Victim.*\n/gm,
    },
  },
  workflows: {
    paths: [
      `${SOURCES}/features/workflows`,
      `${SOURCES}/entries/workflows.ts`,
      `${CLI}/cluster/runs.ts`,
      `${CONSOLE}/views/runs.tsx`,
    ],
    lines: {
      [`${SOURCES}/node/features.ts`]: /^.*features\/workflows.*\n|, workflows/gm,
      [`${CLI}/command-list.ts`]: /^ +runs: \{\n.*\n.*\n.*\n/gm,
      [`${CONSOLE}/views/dashboard.tsx`]:
        /^import .*ChangeRunsButton.*\n|^.*dashboard\.hasRuns.*\n.*\n.*\n/gm,
      'codegen/src/read/decoraft-imports.ts': /^.*'features\/workflows'.*\n/gm,
    },
  },
};

function tryWithout(name: string, directory: string): void {
  const removal = REMOVALS[name];
  assert(removal, `unknown feature ${name}; pass some of ${Object.keys(REMOVALS).join(', ')}`);
  copyRepository(directory);
  // The compiler would keep the output of the deleted files.
  for (const path of [...removal.paths, ...PROJECTS.map((project) => `${project}/dist`)])
    rmSync(join(directory, path), { recursive: true, force: path.endsWith('/dist') });
  for (const [file, pattern] of Object.entries(removal.lines)) {
    const text = readFileSync(join(directory, file), 'utf8');
    assert.notEqual(text.search(pattern), -1, `${file} no longer names ${name}; update this drill`);
    writeFileSync(join(directory, file), text.replaceAll(pattern, ''));
  }
  // The demo has its own tsconfig.json.
  const env = { ...process.env, TSX_TSCONFIG_PATH: undefined };
  const run = (command: string, folder = '.') =>
    execSync(command, { cwd: join(directory, folder), stdio: 'inherit', env });
  run(`node node_modules/typescript-7/bin/tsc -b --force ${PROJECTS.join(' ')}`);
  run(`node ${CONSOLE}/build.mjs && node scripts/bundle.mjs`);
  run(`node ../../packages/decoraft/dist/entries/bin.js generate`, 'examples/scheduler');
  run('node --import tsx src/demo/main.ts', 'examples/scheduler');
  console.log(`Without ${name}, the rest compiles and passes the demo.\n`);
}

const names = process.argv.slice(2);
for (const name of names.length > 0 ? names : Object.keys(REMOVALS)) {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'decoraft-without-')));
  try {
    tryWithout(name, directory);
  } finally {
    rmSync(directory, { recursive: true });
  }
}
