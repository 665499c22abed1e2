import { expect, it, onTestFinished, vi } from 'vitest';
import { CentAccount } from '../../state-machine/entities/cent-account.js';
import { AccountClient } from '../../state-machine/entities/generated/account.client.js';
import { Account, CountingAccount } from '../../state-machine/entities/generated/operations.js';
import { defineRelease } from '../../../support/releases.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';

class NextAccount extends CountingAccount {}
defineRelease(NextAccount, Account);

const createOld = () => ({ changed: new Account(), extended: new Account() });
const createNew = () => ({
  changed: new CentAccount(),
  extended: new NextAccount(),
  added: new Account(),
});

it('groups that are founded during a rolling update run on both builds', { tags: 'slow' }, async () => {
  const [world, onFatal] = [new VirtualCluster(), vi.fn()];
  onTestFinished(() => world.close());
  const names = ['t-1', 't-2', 't-3'];
  for (const id of 'abc') {
    const create = id === 'c' ? createOld : createNew;
    const describe = () => ({ machines: create(), onFatal });
    await world.startNode(id, { groups: Object.fromEntries(names.map((name) => [name, describe])) });
  }
  const cluster = await world.connect();
  for (const group of names) {
    for (const name of ['changed', 'extended'])
      await world.during(new AccountClient(cluster.group(group), name).deposit(1));
  }
  await world.pass(2_000);
  expect(onFatal).not.toHaveBeenCalled();
});
