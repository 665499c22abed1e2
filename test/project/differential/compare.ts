/** Runs programs in a release and in plain Node.js. For Node.js, TypeScript compiles them, and not our bundler. */
import { getErrorMessage } from 'decoraft/internal/base';
import { checkProgram, findRealm, loadProgram, runPure } from 'decoraft/internal/state-machine';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { inspect } from 'node:util';
import ts from 'typescript';
import { type Files, Project } from '../project.js';
import { toReleased } from '../released-function.js';

export interface Program {
  readonly title: string;
  /** By their names. `main.ts` has the top level that the expressions see. */
  readonly files: Files;
  /** Each is one call. Node.js loads `main.ts` again for each, but no other file. */
  readonly expressions: readonly string[];
  readonly hasStandardDecorators?: boolean;
  readonly emitDecoratorMetadata?: boolean;
  /** A part of the message with which `decoraft release` must refuse it. */
  readonly refusal?: string | undefined;
}

const INSPECTION = { depth: 9, breakLength: 10_000, maxArrayLength: 300 };

const ENTRY = `import { StateMachine } from 'decoraft';
import { calls } from './main.js';
export class Entry extends StateMachine { static call(at: number) { return calls(at); } }`;

const RUNNER = `import { inspect } from 'node:util';
const results = [];
for (const [folder, count] of JSON.parse(process.argv[2]).entries()) {
  results.push([]);
  for (let at = 0; at < count; at++) {
    try {
      const { calls } = await import('./' + folder + '/main.js?' + at);
      results[folder].push(inspect(calls(at), ${JSON.stringify(INSPECTION)}));
    } catch (error) {
      results[folder].push('Node.js throws ' + error);
    }
  }
}
console.log(JSON.stringify(results));`;

/**
 * Reads a file of this folder. `## title` starts a program, `-- name` another file of it, and `=> code` is an
 * expression. `!! text` is the expected refusal. A title that starts with `standard` selects standard decorators,
 * and `typed:` selects `emitDecoratorMetadata`.
 */
export function readPrograms(name: string): readonly Program[] {
  const texts = readFileSync(new URL(name, import.meta.url), 'utf8').split(/^## /m);
  return texts.slice(1).map((text) => {
    const [title = '', ...lines] = text.split('\n');
    const listMarked = (mark: string) =>
      lines.filter((line) => line.startsWith(mark)).map((line) => line.slice(3));
    const code = lines.filter((line) => !/^(?:=>|!!) /.test(line)).join('\n');
    const sections = `-- main.ts\n${code}`.matchAll(/^-- (.+)\n((?:(?!-- ).*\n?)*)/gm);
    return {
      title,
      files: Object.fromEntries(Array.from(sections, ([, file, source]) => [file, source])),
      expressions: listMarked('=> '),
      hasStandardDecorators: title.startsWith('standard'),
      emitDecoratorMetadata: title.startsWith('typed:'),
      refusal: listMarked('!! ')[0],
    };
  });
}

/** A project with a folder for each program. One process of Node.js runs all of them. */
export class Comparison {
  readonly #project = new Project({ 'node/run.js': RUNNER });
  readonly #programs: readonly Program[];
  readonly #expected: readonly (readonly string[])[];

  constructor(programs: readonly Program[]) {
    this.#programs = programs;
    programs.forEach((program, at) => this.#write(program, at));
    const counts = JSON.stringify(programs.map(({ expressions }) => expressions.length));
    const output = execFileSync(process.execPath, [this.#project.path('node/run.js'), counts], {
      encoding: 'utf8',
      env: { NODE_ENV: 'production', TZ: 'UTC' },
      maxBuffer: Infinity,
    });
    this.#expected = JSON.parse(output);
  }

  /** Returns the result of each expression in Node.js. */
  getExpected(program: Program): readonly string[] {
    return this.#expected[this.#programs.indexOf(program)]!;
  }

  /** Returns the results of two rounds of calls, or the message of the refusal. */
  async runRelease(program: Program): Promise<readonly (readonly string[])[] | string> {
    let type: { call(at: number): unknown };
    try {
      const released = toReleased(this.#project, `src/${this.#programs.indexOf(program)}/entry.ts`, 'Entry');
      await checkProgram(released);
      type = loadProgram(released)[0] as never;
    } catch (thrown) {
      return getErrorMessage(thrown);
    }
    const runAll = (): readonly string[] =>
      program.expressions.map((_, at) => runPure(findRealm(type), () => inspect(type.call(at), INSPECTION)));
    return [runAll(), runAll()];
  }

  remove(): void {
    this.#project.remove();
  }

  #write(
    { emitDecoratorMetadata = false, expressions, files, hasStandardDecorators = false }: Program,
    folder: number,
  ): void {
    const experimentalDecorators = !hasStandardDecorators;
    const cases = expressions.map((expression, at) => `case ${at}: return ${expression};`);
    const main = `${files['main.ts']}\nexport function calls(at: number) { switch (at) { ${cases.join('\n')} } }`;
    this.#project.write({
      [`src/${folder}/entry.ts`]: ENTRY,
      [`src/${folder}/tsconfig.json`]: JSON.stringify({
        compilerOptions: { target: 'es2022', emitDecoratorMetadata, experimentalDecorators },
      }),
    });
    const compilerOptions = {
      target: ts.ScriptTarget.ES2022,
      module: ts.ModuleKind.ESNext,
      emitDecoratorMetadata,
      experimentalDecorators,
    };
    for (const [name, text] of Object.entries({ ...files, 'main.ts': main })) {
      const compiled = name.endsWith('.ts') ? ts.transpileModule(text, { compilerOptions }).outputText : text;
      this.#project.write({
        [`src/${folder}/${name}`]: text,
        [`node/${folder}/${name.replace(/\.ts$/, '.js')}`]: compiled,
      });
    }
  }
}
