/** Finds the code blocks of the documentation that have users, and runs them as they are printed. */
import { execFile } from 'node:child_process';
import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { PAGES } from '../support/documentation.js';

const MODULES = fileURLToPath(new URL('../../node_modules', import.meta.url));
const CODE_BLOCK = /(?<label>Wrong:|<!-- .* -->)?\n+ *```[jt]sx?\n(?<code>[\s\S]*?)```/g;
const HAS_USERS = /\b(access|actAs|roles|principals?|startedBy|asSystem|createToken|authorize)\b/;

/**
 * Returns the samples that have users, except those that a page labels as wrong. A name has the
 * page, and then the classes of the sample, or else its file, or else its first line.
 */
export function listSamples(): [name: string, code: string][] {
  return [...PAGES].flatMap(([page, text]) =>
    [...text.matchAll(CODE_BLOCK)].flatMap(({ groups }): [string, string][] => {
      const { code = '', label = '' } = groups ?? {};
      if (label === 'Wrong:' || !HAS_USERS.test(code)) return [];
      const classes = code.match(/(?<=\bclass )\w+(?= extends)/g)?.join(', ');
      const [, file] = /: (\S+) -->/.exec(label) ?? [];
      return [[`${page.replace('docs/', '')}: ${classes ?? file ?? code.split('\n')[0]}`, code]];
    }),
  );
}

/** Saves files in an empty folder, runs the generator, and compiles all into `dist/` there. */
export async function compileSamples(cwd: string, files: ReadonlyMap<string, string>): Promise<void> {
  const execute = promisify(execFile);
  symlinkSync(MODULES, join(cwd, 'node_modules'));
  writeFileSync(join(cwd, 'package.json'), JSON.stringify({ type: 'module' }));
  for (const [name, code] of files) writeFileSync(join(cwd, name), code);
  await execute(process.execPath, [join(MODULES, '@decoraft/cli/dist/main.js'), 'generate'], { cwd });
  const args = ['*.ts', 'generated/*.ts', '--target=node26', '--outdir=dist'];
  await execute(join(MODULES, '.bin/esbuild'), args, { cwd });
}
