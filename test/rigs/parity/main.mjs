/**
 * `npm run parity [-- TEXT]`: runs each scenario against the rival and against Decoraft, or only those whose
 * subject or rows contain TEXT. The rivals have their own package.json, so that `npm install` omits them.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { loadSubjects } from './tables.js';
import { installPrograms, World } from './world.mjs';

const [filter = ''] = process.argv.slice(2);
installPrograms();

for (const { name, scenarios, setUp } of await loadSubjects()) {
  const selected = scenarios.filter(({ rows }) => [name, ...rows].some((text) => text.includes(filter)));
  if (selected.length === 0) continue;
  void describe(name, { concurrency: 3 }, () => {
    for (const scenario of selected) {
      const { both, differ = [both, both], reason, rows } = scenario;
      void it(rows[0], { skip: reason, timeout: 120_000 }, async (test) => {
        const observe = async (side) => {
          const world = new World();
          test.after(() => world.close());
          return scenario[side]({ world, ...(await setUp[side](world)) });
        };
        const observed = { theirs: await observe('theirs'), ours: await observe('ours') };
        assert.deepEqual(observed, { theirs: differ[0], ours: differ[1] });
      });
    }
  });
}
