import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { RepairClient, type RepairProposal } from 'decoraft/internal/features/repair';
import { decodeProposal, machineId } from 'decoraft/internal/protocol';
import { openSource } from 'decoraft/internal/features/replay';
import { Split } from 'decoraft/internal/features/split';
import { createSecret, createToken, entities, startNode } from 'decoraft/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Workspace } from '../../../packages/cli/test/command.js';
import { MOVES, STAYS } from '../split/support.js';
import { freePeers, until } from '../../support/node-process.js';
import { call } from '../../rigs/swarm/feature.js';
import { Account, BadAccount } from './accounts.js';

it('an operator lists the victims of a release, and repairs them after a split and further writes', async () => {
  const workspace = new Workspace({
    'app.mjs': 'export const { machines, placement } = globalThis.createCode();',
  }).install();
  const createCode = (type: typeof Account = BadAccount) => ({
    machines: { accounts: entities(type) },
    placement: {},
  });
  const peers = await freePeers(['a']);
  const secret = createSecret();
  vi.stubGlobal('createCode', createCode);
  vi.stubEnv('DECORAFT_ADDRESSES', peers['a']);
  onTestFinished(() => void vi.unstubAllGlobals().unstubAllEnvs());
  const backup = { to: pathToFileURL(workspace.path('backup')).href, intervalMs: 100 };
  const options = {
    id: 'a',
    peers,
    secret,
    backup,
    dataDir: workspace.path('data'),
    logger: noopLogger,
    handleSignals: false,
    settings: { electionTicks: 3 },
  };
  let node = await startNode({ ...options, ...createCode(Account) });
  await using _ = { [Symbol.asyncDispose]: () => node.close() };
  await using client = await connect([peers['a']!], { secret, sessionTimeoutMs: 60_000 });
  const account = (key: string) => call(client, 'accounts', key);
  async function untilUploaded(): Promise<void> {
    for (const [group, { replica }] of [['main', node.raft] as const, ...node.groups]) {
      const index = replica.appliedIndex;
      await until(`${group} is uploaded`, async () => {
        const { histories } = await (await openSource(backup.to)).readHistories(group);
        return histories.some(({ chains }) => chains.at(-1)!.end.index >= index);
      });
    }
  }
  async function decoraft(line: string, roles = ['decoraft:admin']): Promise<string> {
    await untilUploaded();
    workspace.write('.env', `DECORAFT_TOKEN=${await createToken({ secret, id: 'olga', roles })}`);
    const { code, errors, output } = await workspace.run(...line.split(' '));
    return `${code}: ${output}${errors}`;
  }
  const replay = (line: string) => decoraft(`history replay backup --app app.mjs ${line}`);

  await account(STAYS).run('deposit', 1);
  await untilUploaded();
  await node.close();
  node = await startNode({ ...options, ...createCode() });
  await until(
    'release 2 is active',
    () => node.raft.replica.machines.activations.of(machineId('accounts'))?.release === 2,
  );
  for (const key of [STAYS, MOVES, 'told']) await account(key).run('deposit', 5);
  await account('told').run('quote');
  await account('unharmed').run('deposit', 2);

  const search = '--from accounts@2 --candidate accounts@1';
  expect(await replay(`${search} --save plan.json`)).toMatch(
    /^0: 2 keys with another state.*- this.cents: 4\n {2}\+ this.cents: 5.*1 key with other results.*accounts\/told.*- returns 4.*add --force --catch-up/s,
  );
  expect(await replay('--candidate acounts')).toMatch(/^2: .*acounts names none/);
  expect(await replay('--at 2001-01-01T00:00Z --keys @plan.json')).toMatch(/^1: .*before the oldest/);
  expect(await decoraft('history repair plan.json')).toContain(
    'Add --force to repair 2 keys, and --with-results for 1',
  );
  expect(await decoraft('history repair plan.json --force', [])).toMatch(/^1: .*PermissionDenied/);

  await node.splitGroup('accounts');
  await account(MOVES).run('deposit', 3);
  const first = await decoraft('history repair plan.json --force');
  expect(first).toMatch(
    new RegExp(`^1: Repaired accounts/${STAYS} .*Skipped accounts/${MOVES}: it has changed`, 's'),
  );
  expect(await account('told').read('read')).toMatchObject({ cents: 4 });
  expect(await decoraft('history repair plan.json --force --catch-up --with-results')).toMatch(
    /^0: .*changed since the plan. The new difference.*Repaired 2 keys, and skipped 0/s,
  );
  expect(await account(MOVES).read('read')).toMatchObject({ cents: 8, lines: [3, 5] });
  expect(await replay(search)).toMatch(/^0: No key differs/);
  expect(await replay('--grep $repair')).toMatch(/olga {2}accounts.\$repair\('told', { operator: '.+' }\)/);

  const [, index] = /at entry (\d+)/.exec(first)!;
  expect(await replay(`--before ${index} --keys accounts/${STAYS} --save undo.json`)).toContain(
    'undoes 1 change',
  );
  expect(await decoraft('history repair undo.json --force')).toMatch(/^0: /);
  expect(await account(STAYS).read('read')).toMatchObject({ cents: 5 });

  await account('manual').run('deposit', 5);
  await replay(`${search} --keys accounts/manual --save manual.json`);
  expect(await decoraft('call accounts.payInterest manual 0 --internal')).toMatch(/^0: /);
  expect(await decoraft('history repair manual.json --force --catch-up --with-results')).toMatch(
    /^1: .*which the plan lacks/,
  );
  expect(await replay(`${search} --keys accounts/manual --save manual.json`)).toContain(
    'an operator has called accounts.payInterest',
  );
  expect(await decoraft('history repair manual.json --force')).toMatch(/^1: .*it has an intervention/);

  // A hold delays commands without failing them, and ends even if its operator never returns.
  const connection = { addresses: [peers['a']!], secret, timeoutMs: 30_000 };
  await expect(RepairClient.connect(connection, 'other')).rejects.toThrow('the plan is for cluster other');
  const operator = await RepairClient.connect(connection, node.raft.groupStatus.node!.members.clusterId);
  onTestFinished(() => operator.close());
  const [victim] = JSON.parse(readFileSync(workspace.path('manual.json'), 'utf8')).groups[0].victims;
  const repair = decodeProposal(Buffer.from(victim.repair, 'base64')) as RepairProposal;
  expect(await operator.repair(victim.part, { ...repair, seenHash: 'other' })).toMatchObject({
    reason: expect.stringContaining('another state than the plan shows'),
  });
  expect(await decoraft('history repair manual.json --force --with-results')).toMatch(/^0: Repaired/);
  const [part] = [...node.groups].find(([, { replica }]) => replica.get(Split).holdsPartition(STAYS)) ?? [
    'main',
  ];
  const startMs = performance.now();
  await operator.whileHeld(part, () => account(STAYS).run('deposit', 2));
  expect(performance.now() - startMs).toBeGreaterThan(990);
});
