import { Eraser } from 'decoraft/features/erasure';
import { PAUSE_SERVICE, PauseServiceClient } from 'decoraft/features/pauses';
import { expect, it, vi } from 'vitest';
import { MOVES } from '../split/support.js';
import { until } from '../../support/node-process.js';
import { BillClient } from './generated/bill.client.js';
import { call, Town } from './town.js';

const FAST = { settings: { electionTicks: 3 } };
const ADA = { principal: 'ada', includesCreated: true };

const openBill = ({ backend }: Town, id: string) => BillClient.entities(backend, 'bills').get(id);

const listKeys = (locations: readonly { key: string; machine: string }[]): string[] =>
  locations.map(({ key, machine }) => `${machine}/${key}`).toSorted();

async function untilStarted(town: Town, ...ids: readonly string[]): Promise<void> {
  for (const id of ids) await until(`${id} has started`, () => openBill(town, id).status());
}

async function exportAda({ admin }: Town): Promise<string> {
  let text = '';
  for await (const item of new Eraser(admin, ADA).export()) text += JSON.stringify(item);
  return text;
}

/** Returns the options that restore the present state of `main`. */
async function markMoment(town: Town): Promise<{ before: number; skip: string[] }> {
  await town.untilUploaded();
  return { before: town.nodes[0]!.raft.replica.appliedIndex + 1, skip: ['far'] };
}

it('a user owns nothing that she has caused through a shared entity, also in a restore and a split', async () => {
  const town = await Town.start(['a'], FAST);
  const ada = await town.connect('ada');
  const club = call(ada, 'clubs', 'chess');
  await call(await town.connect('grace'), 'clubs', 'chess').run('join', 'grace', 'card-of-grace');
  await club.run('open', 2, 1, 'timer');
  await club.run('copyTo', 'branch');
  await club.run('copyTo', 'ada');
  await club.run('collectBy', 'ada');
  const spared = ['chess-grace-1', 'chess-grace-2', 'by-treasurer-grace'];
  await untilStarted(town, ...spared);
  const moment = await markMoment(town);
  await town.nodes[0]!.splitGroup('main');
  const own = [MOVES, 'a', 'b', 'c', 'd'];
  for (const id of own) await call(ada, 'patrons', 'ada').run('order', id, 'card-of-ada');
  await untilStarted(town, ...own);

  const exported = await exportAda(town);
  expect(exported).toContain('card-of-ada');
  expect(exported).not.toContain('grace');
  const { entities, shared } = await new Eraser(town.admin, ADA).erase();
  expect(listKeys(entities)).toEqual([...own.map((id) => `bills/${id}`), 'patrons/ada'].toSorted());
  expect(listKeys(shared)).toEqual(
    expect.arrayContaining(['bills/chess-grace-1', 'clubs/ada', 'clubs/branch']),
  );
  await untilStarted(town, ...spared);
  await town.untilUploaded();
  expect((await town.restore('earlier', moment)).erasures.entities).toBe(1);
});

it('an entity or message is shared if a backend or a shared entity has added to it', async () => {
  const town = await Town.start(['a'], FAST);
  const { admin, backend } = town;
  const ada = await town.connect('ada');
  for (const key of ['ada', 'go', 'solo']) await call(ada, 'clubs', key).run('join', 'ada', 'card');
  await call(ada, 'clubs', 'solo').run('open', 2, 1, 'timer');
  await untilStarted(town, 'solo-ada-2');
  await call(backend, 'clubs', 'go').run('join', 'grace', 'card-of-grace');
  await call(ada, 'clubs', 'go').run('copyTo', 'ada');
  await new PauseServiceClient(admin, PAUSE_SERVICE).pause('bills');
  await call(backend, 'clubs', 'go').run('collectBy', 'ada');

  expect(await exportAda(town)).not.toContain('grace');
  expect(listKeys((await new Eraser(admin, ADA).erase()).entities)).toEqual(['clubs/solo', 'patrons/ada']);
});

it('a declared owner prevails over the caller, and passes to child runs', async () => {
  const town = await Town.start(['a'], FAST);
  const { admin, backend } = town;
  const ada = await town.connect('ada');
  await call(ada, 'bills', 'payroll').run('start', 'slow', ['', 'grace', '']);
  await call(backend, 'bills', 'dues').run('start', 'slow', ['', 'ada', '']);
  await call(backend, 'clubs', 'given').run('passTo', 'ada');
  await call(ada, 'clubs', 'public').run('passTo');
  await call(ada, 'clubs', 'sold').run('passTo', 'ada');
  await expect(call(ada, 'clubs', 'sold').run('passTo', '')).rejects.toThrow('non-empty');
  // An edit that adds no byte.
  await call(ada, 'clubs', 'edited').run('join', 'guest', 'one');
  await call(await town.connect('grace'), 'clubs', 'edited').run('join', 'guest', 'two');
  await untilStarted(town, 'payroll++', 'dues++');
  const found = listKeys((await new Eraser(admin, ADA).find()).entities);
  expect(found).toEqual(['bills/dues+', 'bills/dues++', 'bills/payroll', 'clubs/given', 'clubs/sold']);

  // The owner changes between the search and its entry.
  const { proposer } = town.nodes[0]!.raft.groupStatus.node!;
  const propose = proposer.proposeStamped.bind(proposer);
  const spy = vi.spyOn(proposer, 'proposeStamped').mockImplementation(async (proposal, ...rest) => {
    if (Buffer.from(proposal).includes('sold')) {
      spy.mockRestore();
      await call(backend, 'clubs', 'sold').run('passTo', 'grace');
    }
    return propose(proposal, ...rest);
  });
  await new Eraser(admin, ADA).erase();
  await expect(openBill(town, 'dues').result()).rejects.toThrow('was erased');
  const ofGrace = await new Eraser(admin, { principal: 'grace' }).find();
  expect(listKeys(ofGrace.entities)).toEqual(['bills/payroll+', 'bills/payroll++', 'clubs/sold']);
});

it('messages and dead letters to others outlive an erasure, and so does the cleanup of a paused machine', async () => {
  const town = await Town.start(['a'], FAST);
  const { admin, backend } = town;
  const ada = await town.connect('ada');
  const patron = call(ada, 'patrons', 'ada');
  await patron.run('signUp', 'mail');
  await patron.run('pay', 'grace', 1_000);
  const machines = ['patrons', 'claims', 'bills'];
  for (const machine of machines) await new PauseServiceClient(admin, PAUSE_SERVICE).pause(machine);
  await patron.run('pay', 'grace', 10);
  await patron.run('order', 'pending', 'card-of-ada');
  await call(ada, 'clubs', 'chess').run('give', 'grace');
  await call(await town.connect('grace'), 'clubs', 'chess').run('join', 'grace', 'card-of-grace');
  await call(ada, 'clubs', 'chess').run('collectBy', 'ada');

  expect(await exportAda(town)).not.toMatch(/card-of-grace|chess/);
  expect(await new Eraser(admin, ADA).erase()).toMatchObject({
    messages: 2,
    sharedMessages: 4,
    failedCleanups: [],
  });
  for (const machine of machines) await new PauseServiceClient(admin, PAUSE_SERVICE).resume(machine);
  await expect.poll(() => call(backend, 'patrons', 'grace').read('count')).toBe(11);
  expect(await call(backend, 'claims', 'mail').read('read')).toBe('');
  expect(await openBill(town, 'pending').status()).toBeUndefined();
  expect(town.nodes[0]!.raft.replica.messages.status.failed).toBe(1);
});

const CLEANUPS = [
  { email: 'works', error: undefined },
  { email: 'throws', error: 'a bug' },
  { email: 'loops', error: 'ResourceExhausted' },
];

for (const { email, error } of CLEANUPS)
  it(
    `an erasure and its restore finish with a cleanup that ${email}`,
    email === 'loops' ? { tags: 'long' } : {},
    async () => {
      const town = await Town.start(
        email === 'loops' ? ['a', 'b', 'c'] : ['a'],
        email === 'loops' ? {} : FAST,
      );
      const { addresses, backend, secret, workspace } = town;
      await call(await town.connect('ada'), 'patrons', 'ada').run('signUp', email);
      await until('the first node has the claim', () =>
        Buffer.from(town.nodes[0]!.raft.replica.snapshot()).includes('holder'),
      );
      const moment = await markMoment(town);
      workspace.write('.env', `DECORAFT_SECRET=${secret}`);
      const { errors, output } = await workspace.run(
        'erase',
        '--addresses',
        addresses[0]!,
        '--principal',
        'ada',
        '--force',
      );
      expect(
        /by hand:\n {2}patrons\/ada: .*?(a bug|ResourceExhausted)/.exec(output)?.[1],
        errors + output,
      ).toBe(error);
      expect(output.includes(`claims/${email}`), 'whether the claim stays').toBe(error !== undefined);
      const failedCleanups = error ? [{ key: 'ada' }] : [];
      expect(await new Eraser(town.admin, ADA).erase()).toMatchObject({ entities: [], failedCleanups });

      await town.untilUploaded();
      // A held copy would not deliver the message of the cleanup.
      const { erasures, start } = await town.restore('earlier', { ...moment, replacesSource: true });
      expect(erasures).toMatchObject({ entities: 1, failedCleanups });
      for (const client of [backend, await start()])
        await expect.poll(() => call(client, 'claims', email).read('read')).toBe(error ? 'ada' : '');
    },
  );
