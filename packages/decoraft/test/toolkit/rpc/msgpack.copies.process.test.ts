import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

it('two copies of Decoraft that share msgpackr each decode their own class of secrets', () => {
  // The single modules and the chunks in `node/` are two copies.
  const program = `
    const copies = [];
    for (const folder of ['./dist', './dist/bundled'])
      copies.push({ ...(await import(folder + '/toolkit/base/index.js')), ...(await import(folder + '/toolkit/rpc/index.js')) });
    for (const { decodeValue, encodeValue, Secret } of copies)
      process.stdout.write(String(decodeValue(encodeValue(new Secret('text'))) instanceof Secret) + ' ');`;
  const options = { cwd: new URL('../../..', import.meta.url), encoding: 'utf8' } as const;
  expect(execFileSync(process.execPath, ['--input-type=module', '--eval', program], options)).toBe(
    'true true ',
  );
});
