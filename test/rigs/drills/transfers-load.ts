import { deepStrictEqual } from 'node:assert';
import { randomInt } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type { Cluster } from 'decoraft/client';
import { hasCode } from 'decoraft/internal/base';
import { until } from '../../support/node-process.js';
import { WalletClient } from './generated/wallet.client.js';
import type { Statement } from './wallet.machine.js';

export const LIMIT_MS = 180_000;
const WALLETS = 1_000;
const FIRST_BALANCE = 1_000;
const CALLERS = 500;

const getWallets = (client: Cluster) => WalletClient.entities(client, 'wallets', { timeoutMs: LIMIT_MS });

export function sum(statements: readonly Statement[], field: keyof Statement): number {
  return statements.reduce((total, statement) => total + statement[field], 0);
}

export function readStatements(client: Cluster): Promise<Statement[]> {
  const wallets = getWallets(client);
  return Promise.all(Array.from({ length: WALLETS }, (_, at) => wallets.get(`w${at}`).read()));
}

/** Waits until all messages have arrived, and checks the sum. */
export async function audit(client: Cluster): Promise<readonly Statement[]> {
  let statements: Statement[] = [];
  const hasSettled = async (): Promise<boolean> => {
    statements = await pause(500).then(() => readStatements(client));
    return sum(statements, 'received') >= sum(statements, 'sent');
  };
  await until('all transfers have arrived', hasSettled, LIMIT_MS).catch(console.error);
  deepStrictEqual(
    { money: sum(statements, 'balance'), transfers: sum(statements, 'received') },
    { money: WALLETS * FIRST_BALANCE, transfers: sum(statements, 'sent') },
  );
  return statements;
}

/** Makes random transfers, and keeps the statements that the acknowledged ones must lead to. */
export class TransferLoad {
  started = 0;
  acknowledged = 0;
  pushedBack = 0;
  readonly #wallets: ReturnType<typeof getWallets>;
  readonly #expected: { balance: number; sent: number; received: number }[];

  constructor(client: Cluster, statements: readonly Statement[]) {
    this.#wallets = getWallets(client);
    this.#expected = statements.map(({ balance, received, sent }) => ({ balance, sent, received }));
  }

  /** Makes `count` transfers, and a few more until `work` has ended. */
  async run(count: number, work: () => Promise<unknown>): Promise<void> {
    const end = this.started + count;
    const ended = new AbortController();
    const keepCalling = async (caller: number): Promise<void> => {
      while (this.started < end) await this.#transfer();
      if (caller === 0) while (!ended.signal.aborted) await this.#transfer().then(() => pause(20));
    };
    await Promise.all([
      ...Array.from({ length: CALLERS }, (_, at) => keepCalling(at)),
      work().finally(() => ended.abort()),
    ]);
  }

  assertEqual(statements: readonly Statement[]): void {
    deepStrictEqual(
      statements.map(({ version: _version, ...rest }) => rest),
      this.#expected,
    );
  }

  async #transfer(): Promise<void> {
    const [from, to, amount] = [randomInt(WALLETS), randomInt(WALLETS), randomInt(1, 100)];
    this.started++;
    for (; ; this.pushedBack++) {
      try {
        await this.#wallets.get(`w${from}`).transfer(`w${to}`, amount);
        break;
      } catch (thrown) {
        if (!hasCode(thrown, 'Overloaded')) throw thrown;
        await pause(randomInt(50, 500));
      }
    }
    this.acknowledged++;
    this.#expected[from]!.balance -= amount;
    this.#expected[from]!.sent++;
    this.#expected[to]!.balance += amount;
    this.#expected[to]!.received++;
  }
}
