import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'pathe';
import { fileURLToPath } from 'node:url';
import { type CliCommand, EXIT, type ExitCode, type Terminal, UsageError } from './command.js';

/** `decoraft explain`: prints the entry of a code from docs/reference. */
export const explainCommand: CliCommand = {
  define: (command) =>
    command
      .description(
        'Explains a problem reported by `decoraft generate`, with a wrong and a right example, or a ' +
          'change reported by `decoraft check`.\n\n' +
          'Exits with 0, or with 2 if the code does not exist.',
      )
      .argument('[code]', 'Without a code, lists all codes.'),
  run,
};

async function run([code]: readonly string[], _: object, terminal: Terminal): Promise<ExitCode> {
  const entries = readEntries();
  if (code === undefined) {
    for (const known of entries.keys()) terminal.print(known);
    return EXIT.done;
  }
  const entry = entries.get(code);
  if (entry === undefined) {
    throw new UsageError(`unknown code ${code}; \`decoraft explain\` lists all codes`);
  }
  terminal.print(entry);
  return EXIT.done;
}

/** All entries by code, in the order of the pages. A code of both commands has both entries. */
function readEntries(): ReadonlyMap<string, string> {
  const directory = fileURLToPath(new URL('../../../docs/reference/', import.meta.url));
  const entries = new Map<string, string>();
  const add = (code: string, entry: string): void => {
    const previous = entries.get(code);
    entries.set(code, previous === undefined ? entry : `${previous}\n\n${entry}`);
  };
  for (const name of readdirSync(join(directory, 'problems')).toSorted()) {
    const [, ...sections] = readPage(join(directory, 'problems', name)).split(/^## /m);
    for (const section of sections) add(section.slice(0, section.indexOf('\n')), section.trim());
  }
  for (const section of readPage(join(directory, 'changes.md')).split(/^## /m)) {
    const [verdict = ''] = section.split('\n');
    for (const [, code = '', text = ''] of section.matchAll(/^- `([a-z-]+)`: (.+)$/gm)) {
      add(code, `${code} (decoraft check: ${verdict})\n\n${text}`);
    }
  }
  return entries;
}

/** Replaces each relative link with the path of the installed page, which the user can open from any directory. */
function readPage(path: string): string {
  return readFileSync(path, 'utf8').replaceAll(/(?<=\]\()[\w./-]+\.md/g, (link) => join(dirname(path), link));
}
