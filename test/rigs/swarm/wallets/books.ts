import type { Cluster } from 'decoraft/client';
import {
  choose,
  integerBetween,
  isCertainlyNotDone,
  isExpected,
  type WorkloadContext,
} from 'decoraft/internal/testing';
import { check, sum, type User, isAboveLimit } from '../feature.js';
import { failOnSessionExpiry } from '../ledger/workload.js';
import { WalletClient } from './generated/wallet.client.js';
import { BANK, KEYS, type Statement } from './wallet.machine.js';

const MAX_IN_FLIGHT = 15;

interface Command {
  readonly client: string;
  readonly key: string;
  readonly number: number;
  /** The reply: the position of the command among the changes of its wallet. */
  count?: number;
  isRefused?: boolean;
}

type Send = (wallet: WalletClient, number: number) => Promise<number>;

const countTo = (length: number): number[] => Array.from({ length }, (_, at) => at + 1);
const sort = (numbers: readonly number[]): number[] => numbers.toSorted((left, right) => left - right);

/** Accounts for every command, message, timer and session of the wallets, and for their money. */
export class Books {
  /** In the order of the calls. */
  readonly commands: Command[] = [];
  /** The state of the wallets at the latest audit. */
  readonly statements = new Map<string, Statement>();
  readonly #timeoutMs: number;
  readonly #fail: (thrown: unknown) => void;

  constructor(timeoutMs: number, fail: (thrown: unknown) => void) {
    this.#timeoutMs = timeoutMs;
    this.#fail = fail;
  }

  getWallet(client: Cluster, key: string): WalletClient {
    const options = { timeoutMs: this.#timeoutMs };
    return key === BANK
      ? new WalletClient(client, BANK, options)
      : WalletClient.entities(client, 'wallets', options).get(key);
  }

  /** Sends a few commands per round. Does not await them, so that some are in flight when their key moves. */
  createSender({ client, name, random }: WorkloadContext, onReply: () => void, send: Send): User {
    const pending = new Set<Promise<void>>();
    return {
      round: () => {
        const key = choose(random, [...KEYS, BANK]);
        for (let left = integerBetween(random, 1, 4); left > 0 && pending.size < MAX_IN_FLIGHT; left--) {
          const command = { client: name, key, number: this.commands.length + 1 };
          const sending = this.#record(command, send(this.getWallet(client, key), command.number), onReply)
            .catch(this.#fail)
            .finally(() => pending.delete(sending));
          pending.add(sending);
        }
      },
      stop: async () => void (await Promise.all(pending)),
    };
  }

  /** Checks at once that the replies of a wallet fit one sequence of changes, with each client in call order. */
  async #record(command: Command, reply: Promise<number>, onReply: () => void): Promise<void> {
    this.commands.push(command);
    try {
      command.count = await failOnSessionExpiry(reply);
    } catch (thrown) {
      if (!isExpected(thrown) && !isAboveLimit(thrown)) throw thrown;
      command.isRefused = isCertainlyNotDone(thrown) || isAboveLimit(thrown);
      return;
    }
    onReply();
    const { client, count, key, number } = command;
    const other = this.commands
      .filter((one) => one !== command && one.key === key && one.count !== undefined)
      .find(
        (one) => one.count === count || (one.client === client && one.number < number !== one.count! < count),
      );
    check(!other, 'commands-in-order', `${key} replied ${JSON.stringify([other, command])}`);
  }

  /** Checks that each message, timer and ended session has had its effect exactly once. */
  async audit(client: Cluster): Promise<void> {
    const { statements } = this;
    const read = (key: string) => this.getWallet(client, key).read();
    await Promise.all([...KEYS, BANK].map(async (key) => statements.set(key, await read(key))));
    const total = sum(Array.from(statements.values(), ({ balance }) => balance));
    for (const [key, { entered, left, received, timers, wentBack }] of statements) {
      const compare = (fact: string, what: string, actual: number[], expected: number[]): void =>
        check(
          actual.join() === expected.join(),
          fact,
          `${key} received ${what}: [${actual.join()}], not [${expected.join()}]`,
        );
      compare('timers-fire-once', 'the timers', sort(received['timer'] ?? []), countTo(timers));
      compare('sessions-end-once', 'the ended sessions', sort(left), sort(entered));
      for (const [from, { paid }] of statements)
        compare('messages-once-in-order', `from ${from}`, received[from] ?? [], countTo(paid[key] ?? 0));
      check(wentBack === 0, 'positions-rise', `the index or time of ${key} went back`);
    }
    check(total === 0, 'money-stays', `the balances add up to ${total}`);
  }

  /** Checks after an audit that each command ran at most once, in call order, and as its reply said. */
  assertCommands(): void {
    for (const command of this.commands) {
      const { client, count, isRefused, key, number } = command;
      const ran = this.statements.get(key)?.received[client] ?? [];
      const times = ran.filter((other) => other === number).length;
      const what = JSON.stringify(command);
      check(
        times <= Number(!isRefused) && times >= Number(count !== undefined),
        'commands-once',
        `${what} ran ${times} times`,
      );
      const before = ran[ran.indexOf(number) - 1] ?? 0;
      check(before < number, 'commands-in-order', `${what} ran after command ${before}`);
    }
  }
}
