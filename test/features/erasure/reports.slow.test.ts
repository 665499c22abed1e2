import { Secret } from 'decoraft';
import { Eraser } from 'decoraft/features/erasure';
import { entities } from 'decoraft/server';
import { expect, it } from 'vitest';
import { createCode } from './code.js';
import { Household } from './generated/operations.js';
import { call, Town } from './town.js';

function start(): Promise<Town> {
  const machines = { ...createCode().machines, households: entities(Household) };
  return Town.start(['a'], { machines, settings: { electionTicks: 3 } });
}

it('lists an entity that a user has enlarged through ref.asSystem, and says which it may lack', async () => {
  const town = await start();
  const grace = call(await town.connect('grace'), 'households', 'grace');
  const ada = call(await town.connect('ada'), 'households', 'ada');
  await grace.run('bookIn', 'larger', 'grace');
  await grace.run('bookIn', 'same-size', 'ada');
  for (const key of ['larger', 'same-size']) await ada.run('bookIn', key, 'ada');

  const { shared, unknown } = await new Eraser(town.admin, { principal: 'ada' }).find();
  expect(shared.map(({ key }) => key)).toEqual(['larger']);
  expect(unknown.join()).toContain('without making them larger');
});

it('an export masks the secrets in fields with a cycle', async () => {
  const { admin, backend } = await start();
  await call(backend, 'households', 'flat').run('addRing', new Secret('door-code'));
  const read = async (revealsSecrets: boolean): Promise<string> => {
    const { value } = await new Eraser(admin, { machine: 'households', key: 'flat' })
      .export({ revealsSecrets })
      .next();
    return atob(value.data.encodedFields);
  };
  expect(await read(true)).toContain('door-code');
  expect(await read(false)).not.toContain('door-code');
});
