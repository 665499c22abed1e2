import { entities } from 'decoraft/server';
import { simulateWith } from 'decoraft/internal/testing';
import { expect, it } from 'vitest';
import { defineRelease } from '../../../support/releases.js';
import { seeds } from '../../../support/seeds.js';
import { CentAccount } from './cent-account.js';
import { AccountClient } from './generated/account.client.js';
import { Account, CountingAccount } from './generated/operations.js';

class NextAccount extends CountingAccount {}
defineRelease(NextAccount, Account);

const KEYS = Array.from({ length: 1_000 }, (_, at) => `account-${at}`);

const builds = [
  ['one build', []],
  ['a new version', [CentAccount]],
  ['a new field', [NextAccount]],
] as const;

it.each(seeds(1).flatMap((seed) => builds.map(([name, later]) => [name, later, seed] as const)))(
  'transfers by message neither create nor lose money, with %s: %$',
  { tags: 'long' },
  async (_name, later, seed) => {
    let balances: readonly number[] = [];
    await simulateWith({
      seed,
      machines: { accounts: () => entities(Account) },
      deployments: later.map((type) => ({
        machines: { accounts: () => entities<Account | CentAccount>(type) },
      })),
      workload: async ({ client, random, record }) => {
        const accounts = AccountClient.entities(client, 'accounts');
        // Most transfers are between few accounts, so that some fail.
        const pick = (): string => KEYS[Math.floor(random() ** 4 * KEYS.length)]!;
        const transfer = () => accounts.get(pick()).transfer(pick(), 20).catch(ignoreOverdrawn);
        await record('transfers', () => Promise.all(Array.from({ length: 3 }, transfer)));
      },
      lastRound: async ({ client, name, sleep }) => {
        if (name !== 'client-1') return;
        await sleep(20_000);
        const accounts = AccountClient.entities(client, 'accounts');
        balances = await Promise.all(KEYS.map((key) => accounts.get(key).getBalance()));
      },
      durationMs: 10_000,
      healingMs: 120_000,
      settings: { snapshotEntries: 2_000, snapshotTailEntries: 10, stateCheckEntries: 1_000 },
    });
    expect(balances.filter((balance) => balance !== 100).length).toBeGreaterThan(10);
    expect(balances.reduce((sum, balance) => sum + balance)).toBe(100 * KEYS.length);
  },
);

function ignoreOverdrawn(thrown: unknown): void {
  if (!String(thrown).includes('overdrawn')) throw thrown;
}
