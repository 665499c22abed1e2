import { expect, it } from 'vitest';
import { toSourceName } from '../src/modules/graph.js';

it.each(['@decoraft/better-auth', 'decoraft/packages/better-auth'])(
  'a release names a file in node_modules/%s by its import',
  (folder) => {
    const name = toSourceName(`/app/node_modules/${folder}/dist/index.js`, '/app');
    expect(name).toBe('node_modules/@decoraft/better-auth/dist/index.js');
  },
);
