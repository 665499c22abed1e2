import { parseTable } from 'decoraft/internal/protocol';
import { generate, type GeneratedFile, type GenerateResult } from '../src/index.js';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

export const FIXTURES = fileURLToPath(new URL('./fixtures/', import.meta.url)).replace(/\/$/, '');

/** Names of the fixtures: directories with an `input.ts`. Each name is a claim. */
export const claims: readonly string[] = readdirSync(FIXTURES)
  .filter((name) => existsSync(join(FIXTURES, name, 'input.ts')))
  .toSorted();

export interface FixtureRun {
  /** The generated files or the problems, by claim. */
  readonly outcomes: ReadonlyMap<string, Outcome>;
  readonly files: readonly GeneratedFile[];
}

/** Texts by file name. */
export type Outcome = Readonly<Record<string, string>>;

/**
 * Runs claims with problems and those without in separate runs.
 *
 * @param root The directory of the fixtures, or of a copy.
 */
export function runFixtures(among: readonly string[], root = FIXTURES): FixtureRun {
  const all = run(among, root);
  const outcomes = new Map<string, Outcome>();
  for (const claim of among) {
    const problems = all.problems.filter(({ position }) => position?.file.startsWith(`${claim}/`));
    if (problems.length > 0) outcomes.set(claim, { 'expected.problems.txt': describe(problems, claim) });
  }
  const sound = among.filter((claim) => !outcomes.has(claim));
  const { files } = outcomes.size > 0 ? run(sound, root) : all;
  const { warnings } = all;
  for (const claim of sound) {
    const ownWarnings = warnings.filter(({ position }) => position?.file.startsWith(`${claim}/`));
    const texts = ownWarnings.length > 0 ? { 'expected.warnings.txt': describe(ownWarnings, claim) } : {};
    outcomes.set(claim, { ...getOutcome(files, join(root, claim)), ...texts });
  }
  return { outcomes, files };
}

let completeRun: FixtureRun | undefined;

/** Runs all claims, once for the test files of a process. */
export function runAllFixtures(): FixtureRun {
  return (completeRun ??= runFixtures(claims));
}

function run(among: readonly string[], root: string): GenerateResult {
  return generate({ cwd: root, patterns: among.map((claim) => `${claim}/input.ts`) });
}

function describe(problems: GenerateResult['problems'], claim: string): string {
  return problems
    .map(({ position, code, subject, message, remedy }) => {
      const place = `${position?.file.slice(claim.length + 1)}:${position?.line}:${position?.column}`;
      return `${place}  ${code}  ${subject}: ${message}\n    ${remedy}\n`;
    })
    .join('');
}

function getOutcome(files: readonly GeneratedFile[], directory: string): Outcome {
  const own = files
    .filter(({ path }) => dirname(path) === join(directory, 'generated'))
    .filter(({ path }) => !['operations.ts', 'application.release.ts'].includes(basename(path)));
  const isOnly = own.length === 3;
  return Object.fromEntries(
    own.map(({ path, text }) => {
      const name = basename(path);
      return [isOnly ? name.replace(/^[^.]+/, 'expected') : `expected.${name}`, isolate(text)];
    }),
  );
}

/**
 * The claims of a run form one application. Its file lies above all of them, and it adds a hash to the key of a
 * class whose name is taken. Removes both, so that the text does not depend on the other claims.
 */
function isolate(text: string): string {
  return text
    .replace(/^import \{ application \} from .*\n/m, '')
    .replace(/(\.getFacts\('[^' ]+) [\da-f]+'/, "$1'");
}

/** Returns the expected texts of a claim, by file name. */
export function getExpectedOutcome(claim: string): Outcome {
  const directory = join(FIXTURES, claim);
  const names = readdirSync(directory).filter((name) => name.startsWith('expected.'));
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(directory, name), 'utf8')]));
}

export const shortPath = (path: string): string => relative(FIXTURES, path);

/** Parses the table in a generated file. */
export function readTable(text: string): ReturnType<typeof parseTable> {
  // The generated code is what is tested, so it has to run.
  // oxlint-disable-next-line no-implied-eval, no-new-func, typescript/no-implied-eval
  const read = new Function(`return ${text.slice(text.indexOf('`\n'))}`) as () => string;
  return parseTable(read());
}
