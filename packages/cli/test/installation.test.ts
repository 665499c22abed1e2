import { expect, onTestFinished, test } from 'vitest';
import { Workspace } from './command.js';

test("a command refuses Yarn's Plug'n'Play, and names the setting", async () => {
  process.versions['pnp'] = '3';
  onTestFinished(() => void delete process.versions['pnp']);
  const { code, errors } = await new Workspace().run('generate');
  expect([code, errors]).toEqual([1, expect.stringContaining('yarn config set nodeLinker node-modules')]);
});

test.each([
  ['1.0.0-rc.5', 1, /@decoraft\/react is a separate package of version 1.0.0-rc.5.* remove @decoraft\/react/],
  ['2.0.0', 0, /^$/],
])('a command checks that a part of version %s belongs to Decoraft 2.0.0', async (version, code, errors) => {
  const workspace = new Workspace({
    'node_modules/decoraft/package.json': '{ "version": "2.0.0" }',
    'node_modules/@decoraft/react/package.json': JSON.stringify({ version }),
  });
  expect(await workspace.run('secret')).toMatchObject({ code, errors: expect.stringMatching(errors) });
});
