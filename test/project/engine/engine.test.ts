/** Compares the built-ins that a release can reach with `verdicts.txt`, and that table with the generator and the realm. */
import { RULES_VERSION } from 'decoraft/internal/protocol';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { builtinModules } from 'node:module';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { isWritingMethod } from '../../../codegen/src/read/purity/built-in-methods.js';
import { getMethodVerdict, getVerdict } from '../../../codegen/src/read/purity/impure-apis.js';
import { FirstEvaluation } from '../../../packages/decoraft/src/toolkit/state-machine/modules/first-evaluation.js';
import { Program } from '../../../packages/decoraft/src/toolkit/state-machine/modules/program.js';
import { Probe } from '../../../packages/decoraft/src/toolkit/state-machine/realm/probes.js';
import { runPure } from '../../../packages/decoraft/src/toolkit/state-machine/realm/realm.js';

/** The generator reports all members of the other modules. */
const ALLOWED_MODULES = builtinModules.filter(
  (module) => module === 'crypto' || (!module.includes('/') && !getVerdict(toPath(`node:${module}`))),
);

/** The types of stored values. */
const DATA_TYPES = /^(Array|ArrayBuffer|Buffer|Date|Map|Set|Uint8Array|%TypedArray%)\.prototype\.(\w+)$/;

const names = JSON.parse(
  execFileSync(process.execPath, [
    join(import.meta.dirname, 'list-names.mjs'),
    ...ALLOWED_MODULES,
  ]).toString(),
) as string[];

const table = new Map<string, readonly string[]>();
for (const line of readFileSync(join(import.meta.dirname, 'verdicts.txt'), 'utf8').split('\n')) {
  const [, owner, verdicts = '', members = ''] = /^([^#\s]\S*) ([a-z ]+): (.*)$/.exec(line) ?? [];
  for (const member of owner ? members.split(' ') : [])
    table.set(owner === 'globalThis' ? member : `${owner}.${member}`, verdicts.split(' '));
}

const judged = names.filter((name) => table.has(name));
const has = (verdict: string) => (name: string) => table.get(name)?.includes(verdict) ?? false;

function toPath(name: string) {
  const [first = '', ...rest] = name.split('.');
  const module = first.startsWith('node:') ? first.slice('node:'.length) : undefined;
  return { module, names: module ? rest : [first, ...rest], isGlobalProperty: false };
}

function isReported(name: string): boolean {
  const [, owner, method] = /^(.*)\.prototype\.(.*)$/.exec(name) ?? [];
  const verdict = method ? getMethodVerdict(owner!, method) : getVerdict(toPath(name));
  // A command may use these two kinds.
  return verdict !== undefined && verdict.kind !== 'clock' && verdict.kind !== 'random';
}

/** Returns a getter itself, because it may need an instance. */
function read(name: string, global: object, load: (module: string) => unknown): unknown {
  const { module, names: parts } = toPath(name);
  const last = parts.at(-1)!;
  const root = module ? (load(module) as object) : global;
  const owner = parts.slice(0, -1).reduce((each, part) => Reflect.get(each, part) ?? {}, root);
  const property = parts.includes('prototype') && Object.getOwnPropertyDescriptor(owner, last);
  return property ? (Reflect.get(property, 'get') ?? property.value) : Reflect.get(owner, last);
}

it('each name of the engine has a verdict', () => {
  const isCovered = (name: string): boolean =>
    name.includes('.') && isJudgedAsWhole(name.slice(0, name.lastIndexOf('.')));
  const isJudgedAsWhole = (owner: string): boolean => has('all')(owner) || isCovered(owner);
  const unknown = names.filter((name) => !table.has(name) && !isCovered(name));
  expect(unknown, 'judge each of these in test/project/engine/verdicts.txt').toEqual([]);
  expect(judged.length).toBeGreaterThan(1_000);
});

it('the generator reports exactly the names that the table says', () => {
  expect(judged.filter(isReported)).toEqual(judged.filter(has('reported')));
});

it('the generator counts exactly the writing methods of stored values as writes', () => {
  const methods = judged.filter((name) => DATA_TYPES.test(name) && !has('value')(name));
  const writes = methods.filter((name) =>
    isWritingMethod(...(DATA_TYPES.exec(name)!.slice(1) as [string, string])),
  );
  expect(writes).toEqual(methods.filter(has('writes')));
});

it('a release replaces or lacks exactly the names that the table says', () => {
  const program = new Program(new FirstEvaluation(new Probe()), RULES_VERSION);
  const { adaptModule, variables } = program.globals;
  const load = (module: string) => process.getBuiltinModule(module);
  // Node.js warns when a deprecated name is read.
  const emitWarning = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  onTestFinished(() => emitWarning.mockRestore());
  const compared = judged.filter((name) => !name.startsWith('%') && !has('unchecked')(name));
  const native = compared.map((name) => read(name, globalThis, load));
  const released = runPure(program, () =>
    compared.map((name) =>
      read(name, variables['globalThis']!, (module) => adaptModule(module, load(module))),
    ),
  );
  const differing = compared.filter((_, at) => !Object.is(native[at], released[at]));
  expect(differing).toEqual(compared.filter(has('replaced')));
});
