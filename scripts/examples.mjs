/** The examples and the benchmarks are ordinary projects: each has a lock and committed releases. */
import { run } from '@decoraft/cli';
import { dirname, join } from 'node:path';
import { globSync } from 'tinyglobby';
import { ROOT } from './workspace.mjs';

/** Returns the folders of all examples and benchmarks that have classes, relative to the root. */
export function listExamples() {
  const sources = globSync(['examples/*/src/*.{machine,service}.ts', 'bench/*/*.{machine,service}.ts'], {
    cwd: ROOT,
  });
  return [...new Set(sources.map((source) => dirname(source).replace(/\/src$/, '')))].toSorted();
}

/** Runs `decoraft generate` in each folder. With `--check`, a change without a release fails too. */
export async function generateExamples(flags) {
  const command = flags.includes('--check') ? 'release' : 'generate';
  for (const folder of listExamples()) {
    if (await runDecoraft(folder, [command, ...flags])) continue;
    console.error(`${folder}: \`npm run release:examples -- ${folder}\` generates and releases it again`);
  }
}

/** Whether the generated files of a folder are current, and its code is released. Prints nothing. */
export async function isReleased(folder) {
  return (await run(['release', '--check'], createTerminal(folder, { log() {}, error() {} }))) === 0;
}

/** Runs the CLI in this process, so that the compiler loads only once. Returns false after a failure. */
export async function runDecoraft(folder, words) {
  const exitCode = await run(words, createTerminal(folder, console));
  if (exitCode !== 0) process.exitCode = exitCode;
  return exitCode === 0;
}

function createTerminal(folder, output) {
  return {
    cwd: join(ROOT, folder).replaceAll('\\', '/'),
    print: output.log,
    printError: output.error,
    untilInterrupted: () => new Promise(() => undefined),
  };
}
