/** Classes with `partitioned = 'root'`, which no split moves. */
import { entities } from 'decoraft/server';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createRequest, EventReader, STREAM } from '../../../features/http/support.js';
import { findKeys, SplitCluster } from '../../../features/split/support.js';
import { BranchClient } from './generated/branch.client.js';
import { LicenceClient } from './generated/licence.client.js';
import { Branch, Licence } from './generated/operations.js';

/** One key for each of four parts. */
const KEYS = [0, 1, 2, 3].map((part) => findKeys(1, part, 4)[0]!);

let cluster: SplitCluster;

beforeEach(async () => {
  const machines = () => ({ branches: entities(Branch), licences: entities(Licence) });
  cluster = await SplitCluster.create('abc', { groups: { chat: () => ({ machines: machines() }) } });
});
afterEach(() => cluster.close());

async function connect() {
  const group = (await cluster.connect()).group('chat');
  const branches = BranchClient.entities(group, 'branches');
  return { group, branches, licences: LicenceClient.entities(group, 'licences') };
}

async function splitInFour(): Promise<void> {
  for (let left = 3; left > 0; left--) await cluster.split();
}

it('keep their rows, joins, counts and unique keys, and receive the messages of all parts', async () => {
  const { branches, group, licences } = await connect();
  for (const key of KEYS) await cluster.during(licences.get(key).register(`name of ${key}`));
  for (const key of KEYS) await cluster.during(branches.get('before').visit(key));
  await splitInFour();
  for (const key of KEYS) await cluster.during(branches.get(key).visit(key));
  await cluster.during(branches.get(KEYS[3]!).visitAll());
  await cluster.during(group.waitForMessages());
  await cluster.pass(1_000);

  // This client has met all parts by now, and the other one meets none.
  for (const client of [licences, (await connect()).licences])
    for (const key of KEYS) {
      const visits = ['before', key, KEYS[3]];
      expect(await cluster.during(client.get(key).read())).toEqual({ name: `name of ${key}`, visits });
      expect(await cluster.during(client.get(KEYS[0]!).findName(key))).toBe(`name of ${key}`);
      const duplicate = client.get(`${key}/2`).register(`name of ${key}`);
      await expect(cluster.during(duplicate)).rejects.toThrow('AlreadyExists');
    }
  expect(await cluster.during(licences.byName.count())).toBe(4);
  expect(await cluster.findDiverged('chat', 'chat--2', 'chat--3', 'chat--4')).toEqual([]);
});

it('their events and live results continue through a split, also over HTTP', async () => {
  const key = KEYS[3]!;
  const { branches, licences } = await connect();
  const visits: string[] = [];
  const listen = () => cluster.during(licences.get(key).onVisited((branch) => void visits.push(branch)));
  await listen();
  const live = licences.get(key).live.read();
  live.subscribe(() => undefined);
  const request = createRequest(`http://localhost/api/licences/${key}/onVisited`, undefined, STREAM);
  const stream = new EventReader(await cluster.during(cluster.assembled('a').http.fetch(request)));
  await cluster.until('the stream has begun', () => stream.events.length > 0);
  await cluster.split();
  await cluster.during(branches.get(key).visit('another'));
  await listen();

  await cluster.during(branches.get(key).visit(key));
  await cluster.pass(1_000);
  expect([visits, stream.values, live.current?.visits]).toEqual([[key, key], [key], [key]]);
});

it('a client that sends their keys to a part, as that of 1.0.0-rc.5 does, learns the remedy', async () => {
  await cluster.split();
  const part = (await cluster.connect()).group('chat--2');
  await expect(cluster.during(LicenceClient.entities(part, 'licences').get(KEYS[3]!).read())).rejects.toThrow(
    'stays in the group chat; reload the page, or upgrade Decoraft in the client',
  );
});

it('reach no other class with ref, and no partition reaches them, even before a split', async () => {
  const { branches, licences } = await connect();
  await expect(cluster.during(licences.get('acme').hasEntity('branches', 'acme'))).rejects.toThrow(
    'licences stays in the root, but a split may move branches; send a message instead',
  );
  await expect(cluster.during(branches.get('acme').hasEntity('licences', 'acme'))).rejects.toThrow(
    'branches has partitions, but licences stays in the root; send a message instead',
  );
});
