/** Runs the releases of single classes, until the generator writes those of applications. */
import { setRealm, runPure } from '../realm/realm.js';
import { runModule } from '../state/source-lines.js';
import { Program } from './program.js';

export function runScript({ code, shared = [], variables, release, lines, sources }: any): any {
  const own: string[] = code.split('\n');
  for (const [at, module, start, end] of shared.toReversed())
    own.splice(at, 0, module.code.split('\n').slice(start, end).join('\n'));
  const program = new Program();
  program.evaluate([], () => undefined);
  const $$result: any = {};
  const text = own.join('\n').replace(/return (\w+);$/, '$$$$result.type = $1;');
  const all = { ...program.globals.variables, ...variables, $$result, $$pools: { save() {} } };
  const options = { origin: '', release, owner: program };
  runPure(program, () => runModule({ name: '', code: text, lines, sources }, all, options));
  setRealm($$result.type, program);
  return $$result.type;
}
