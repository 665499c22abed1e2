/** A package of machines arrives as JavaScript, in which a compiler has turned the decorators into statements. */
import {
  checkProgram,
  findRealm,
  getMemberTags,
  loadProgram,
  runPure,
} from 'decoraft/internal/state-machine';
import { transformSync } from 'esbuild';
import ts from 'typescript';
import { expect, it, onTestFinished } from 'vitest';
import { createLibrary } from '../deployment.js';
import { Project } from '../project.js';
import { toReleased } from '../released-function.js';

const PACKAGE = `import { cmd, event, qry, StateMachine, sub } from 'decoraft';
const MANAGERS = ['manager'];
const seen: string[] = [];
const note = (..._args: unknown[]): void => void seen.push('noted');
class Receipt {
  lines = ['total'];
  @note print() { return this.lines.join(); }
}
export class Till extends StateMachine {
  cents = 5;
  @sub onEmptied = event<() => number>();
  @cmd({ roles: MANAGERS }) empty() { this.cents = 0; }
  @qry describe() {
    seen.push('read');
    return [this.cents, new Receipt().print(), seen, MANAGERS.push('guest')].join(' ');
  }
}`;

const APPLICATION = `import { Till } from 'tills';
export class ShopTill extends Till {}`;

const LEGACY = { experimentalDecorators: true };

function compileWithTsc(options: ts.CompilerOptions, source = PACKAGE): string {
  const compilerOptions = { target: ts.ScriptTarget.ES2022, module: ts.ModuleKind.ESNext, ...options };
  return ts.transpileModule(source, { compilerOptions }).outputText;
}

function compileWithEsbuild(compilerOptions: object): string {
  return transformSync(PACKAGE, { loader: 'ts', target: 'es2022', tsconfigRaw: { compilerOptions } }).code;
}

/** Releases a subclass of the package's machine. Returns its tags, and the results of two calls. */
async function releaseAndCall(compiled: string) {
  const project = new Project({ ...createLibrary('tills', compiled, ''), 'src/main.ts': APPLICATION });
  onTestFinished(() => project.remove());
  const released = toReleased(project, 'src/main.ts', 'ShopTill');
  await checkProgram(released);
  const type = loadProgram(released)[0] as unknown as new () => { describe(): string };
  const till = runPure(findRealm(type), () => new type());
  const call = (): string => runPure(findRealm(type), () => till.describe());
  return { tags: getMemberTags(till).flat(), results: [call(), call()] };
}

it.each([
  ['tsc', compileWithTsc({})],
  ['tsc with importHelpers', compileWithTsc({ importHelpers: true })],
  ['tsc with legacy decorators', compileWithTsc({ ...LEGACY, emitDecoratorMetadata: true })],
  ['tsc with legacy decorators and importHelpers', compileWithTsc({ ...LEGACY, importHelpers: true })],
  ['esbuild with legacy decorators', compileWithEsbuild(LEGACY)],
])('a release runs a machine that was compiled by %s', async (_compiler, compiled) => {
  const { results, tags } = await releaseAndCall(compiled);
  expect(results).toEqual(['5 total noted,read 2', '5 total noted,read 2']);
  expect(tags).toHaveLength(3);
  expect(tags).toContainEqual({ kind: 'cmd', member: 'empty', roles: ['manager'] });
});

it('a call sees the effect of another decorator that follows one of Decoraft', async () => {
  const { results } = await releaseAndCall(compileWithTsc(LEGACY, PACKAGE.replace('@qry', '@qry @note')));
  expect(results).toEqual(['5 total noted,noted,read 2', '5 total noted,noted,read 2']);
});

it.each([
  ['esbuild', compileWithEsbuild({})],
  ['tsc, if one is not of Decoraft', compileWithTsc({}, PACKAGE.replace('@qry', '@qry @note'))],
])('a release refuses to repeat the standard decorators of %s', async (_compiler, compiled) => {
  await expect(releaseAndCall(compiled)).rejects.toThrow(
    /tills\/index\.js:\d+: .*import the TypeScript source/,
  );
});
