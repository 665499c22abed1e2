import { pathToFileURL } from 'node:url';
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { machineId } from 'decoraft/internal/protocol';
import { openSource } from 'decoraft/internal/features/replay';
import { entities, startNode } from 'decoraft/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Workspace } from '../../../../packages/cli/test/command.js';
import { Account } from '../../../features/repair/linked-accounts.js';
import { MOVES, STAYS } from '../../../features/split/support.js';
import { freePeers, until } from '../../../support/node-process.js';
import { linkTo } from '../../../support/declarations.js';
import { defineRelease } from '../../../support/releases.js';
import { call } from '../../../rigs/swarm/feature.js';

/** The account whose key is the partition collects its fees. */
class FairAccount extends Account {
  override getFee() {
    return { collector: this.key.split('/')[0]!, fee: 1 };
  }
}

class GreedyAccount extends FairAccount {
  override getFee() {
    return { ...super.getFee(), fee: 5 };
  }
}

const EXTRAS = { declarations: { isPartitioned: true, links: [linkTo('Account', 'deposit')] } } as const;
defineRelease(FairAccount, undefined, EXTRAS);
defineRelease(GreedyAccount, FairAccount, EXTRAS);

it.for(['before', 'after'])(
  'repairs whole transfers in each part, if the split comes %s the bad release',
  { tags: 'long' },
  async (order) => {
    const workspace = new Workspace({
      'app.mjs': 'export const { machines, placement } = createCode();',
    }).install();
    const createCode = (type = GreedyAccount) => ({ machines: { accounts: entities(type) }, placement: {} });
    const peers = await freePeers(['a']);
    vi.stubGlobal('createCode', createCode).stubEnv('DECORAFT_ADDRESSES', peers['a']);
    onTestFinished(() => void vi.unstubAllGlobals().unstubAllEnvs());
    const backup = { to: pathToFileURL(workspace.path('backup')).href, intervalMs: 100 };
    const options = { id: 'a', peers, backup, dataDir: workspace.path('data'), logger: noopLogger };
    const start = (type: typeof FairAccount) =>
      startNode({ ...options, ...createCode(type), handleSignals: false, settings: { electionTicks: 3 } });
    let node = await start(FairAccount);
    await using _ = { [Symbol.asyncDispose]: () => node.close() };
    await using client = await connect([peers['a']!], { sessionTimeoutMs: 60_000 });
    const account = (key: string) => call(client, 'accounts', key);
    const inEachFirm = <Result>(work: (firm: string) => Promise<Result>) =>
      Promise.all([STAYS, MOVES].map(work));
    const listParts = () => [node.raft, ...node.groups.values()];
    async function untilUploaded(): Promise<void> {
      for (const { appliedIndex, group } of listParts())
        await until(`${group} is uploaded`, async () => {
          const { histories } = await (await openSource(backup.to)).readHistories(group);
          return histories.some(({ chains }) => chains.at(-1)!.end.index >= appliedIndex);
        });
    }
    const transfer = () => inEachFirm((firm) => account(`${firm}/ada`).run('transfer', `${firm}/bob`, 10));

    await inEachFirm((firm) => account(`${firm}/ada`).run('deposit', 100));
    if (order === 'before') await node.splitGroup('accounts');
    await transfer();
    await untilUploaded();
    await node.close();
    node = await start(GreedyAccount);
    await inEachFirm((firm) => account(firm).read('read'));
    await until('release 2 is active', () =>
      listParts().every(
        ({ replica }) => replica.machines.activations.of(machineId('accounts'))?.release === 2,
      ),
    );
    await transfer();
    if (order === 'after') await node.splitGroup('accounts');
    await untilUploaded();
    await transfer();
    await untilUploaded();

    const search =
      'history replay backup --app app.mjs --from accounts@2 --candidate accounts@1 --save plan.json';
    expect((await workspace.run(...search.split(' '))).output).toContain('Transactions link 2 keys');
    expect((await workspace.run('history', 'repair', 'plan.json', '--force')).output).toContain(
      'Repaired 4 keys',
    );
    await inEachFirm(async (firm) => {
      expect(await account(`${firm}/bob`).read('read')).toMatchObject({ cents: 27, lines: [9, 9, 9] });
      expect(await account(firm).read('read')).toMatchObject({ cents: 3 });
    });
  },
);
