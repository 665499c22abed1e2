import { Command } from 'commander';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { globSync } from 'tinyglobby';
import { beforeAll, describe, expect, it } from 'vitest';
import type { Terminal } from '../../packages/cli/dist/command.js';
import { COMMANDS } from '../../packages/cli/dist/command-list.js';
import { Workspace } from '../../packages/cli/test/command.js';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const FILES = [
  '*.md',
  '{test,bench,packages/*}/*.md',
  'docs/**/*.md',
  'examples/*/{*.md,package.json}',
  '{codegen,packages/*,examples/*}/src/**',
  'packages/*/{templates*,deployments,monitoring,console}/**',
];
const IGNORED = [
  '**/{releases,node_modules}/**',
  // The labels of its keys look like commands.
  'packages/decoraft/src/features/backup/archive/{FORMAT.md,envelope.ts}',
];

/** `decoraft` or its script at the start of a command line, and the rest of that command. */
const CALL =
  /(?:(?:^|[`'"]|npx |&& |\$[ (]|<code>)decoraft|(?:entries\/bin|cli\/dist\/main)\.js) ([a-z-][^`\n|;&)#]*)/gm;

/** The options of each command. The program and the parents of subcommands are also listed. */
const optionsByCommand = new Map([['', ['--version']]]);

beforeAll(async () => {
  for (const [name, { load }] of COMMANDS) {
    const command = new Command();
    (await load()).define(command, { cwd: ROOT } as Terminal);
    optionsByCommand.set(name.split(' ')[0]!, []);
    optionsByCommand.set(
      name,
      command.options.map((option) => option.long!),
    );
  }
});

describe('the commands in pages, messages and templates', () => {
  it('exist, with their options', () => {
    const paths = globSync(FILES, { cwd: ROOT, ignore: IGNORED });
    const calls = paths.flatMap((path) =>
      findCalls(readFileSync(join(ROOT, path), 'utf8')).map((call) => ({ path, call })),
    );
    expect(calls.length).toBeGreaterThan(500);
    expect(calls.filter(({ call }) => !isValid(call))).toEqual([]);
  });

  it.each([
    'Run `decoraft restore`.',
    'Run `decoraft backup FOLDER`.',
    'npx decoraft backup --to copy',
    'npx decoraft backup list copy \\\n  --force',
    "'Run `decoraft status ' +\n  '--force`.'",
    ' * Run `decoraft\n * members`.',
  ])('are found to be wrong in %j', (text) => {
    expect(findCalls(text).map(isValid)).toEqual([false]);
  });
});

describe('the help', () => {
  it('fits on a screen', async () => {
    const { output } = await new Workspace().run('--help');
    expect(output.trimEnd().split('\n').length).toBeLessThanOrEqual(40);
  });

  it('lists subcommands', async () => {
    const { output } = await new Workspace().run('backup', '--help');
    expect(output.match(/(?<=^ {2})\w+/gm)).toEqual(['create', 'list', 'restore']);
  });

  it.each([
    ['restore copy --to data', 'did you mean `decoraft backup restore`?'],
    ['restore --help', 'did you mean `decoraft backup restore`?'],
    ['remove a', '`decoraft machine remove` or `decoraft member remove`?'],
    ['member status', 'did you mean `decoraft status`?'],
    ['members', 'Did you mean member?'],
    ['backup', 'subcommands create, list, restore\nTry `decoraft backup --help`.'],
    ['backup --to copy', "subcommands create, list, restore; got '--to'"],
    ['member add', 'Try `decoraft member add --help`.'],
  ])('shows the way after `decoraft %s`', async (line, text) => {
    const { code, errors } = await new Workspace().run(...line.split(' '));
    expect(errors).toContain(text);
    expect(code).toBe(2);
  });
});

/** Returns the arguments of each call, also if it continues in the next line of a script, string or comment. */
function findCalls(text: string): readonly string[] {
  const joined = text.replaceAll(/['"`] \+\s+['"`]/g, '').replaceAll(/\\\n|\n *(?:\*|\/\/) /g, ' ');
  return Array.from(joined.matchAll(CALL), ([, call]) => call!);
}

function isValid(call: string): boolean {
  const words = call.match(/[\w-]+/g)!;
  const length = [2, 1, 0].find((count) => optionsByCommand.has(words.slice(0, count).join(' ')));
  const name = words.slice(0, length).join(' ');
  const options = ['--help', ...optionsByCommand.get(name)!];
  return words
    .slice(length)
    .every((word) => (/^--\w/.test(word) ? options.includes(word) : COMMANDS.has(name)));
}
