/** The interventions of an operator. */
import { Eraser } from 'decoraft/features/erasure';
import { createToken } from 'decoraft/server';
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { createAppClient } from '../generated/client.js';
import {
  admin,
  app,
  connectWith,
  getBalance,
  PATIENT,
  retry,
  secret,
  type Topic,
  untilEqual,
} from './common.js';

const { accounts } = app;

async function decoraft(...args: string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(process.execPath, [process.env['COMMAND']!, ...args]);
  return stdout;
}

/** The leader stops the call, and logs its verdict. */
export const faults: Topic = {
  async write(round) {
    const account = accounts.get(`loop of ${round}`);
    await account.open(`loop of ${round}`, []);
    await assert.rejects(account.roundUp(0), { code: 'ResourceExhausted' });
  },
  read: (round) => getBalance(`loop of ${round}`),
};

const failedFor = (key: string) => ({ state: 'failed', key }) as const;

/** Three messages fail, because their receivers do not exist. One is retried, one is discarded, and one stays. */
export const deadLetters: Topic = {
  async write(round) {
    const keys = ['retried', 'discarded', 'kept'].map((fate) => `${fate} in ${round}`);
    for (const key of keys) {
      await accounts.get(`${round} cem`).donate(key);
      await untilEqual(async () => (await admin.listMessages(failedFor(key))).count, 1);
    }
    await retryDonation(`retried in ${round}`);
    await admin.resolveMessages('discard', failedFor(`discarded in ${round}`));
  },
  async read(round) {
    const { records } = await admin.listMessages({ state: 'failed' });
    const own = records.filter(({ key }) => key?.endsWith(` in ${round}`));
    const letters = own.map(({ args, command, key, sender }) => ({ sender, command, key, args }));
    return { letters, retried: await getBalance(`retried in ${round}`) };
  },
  finish: (round) => retryDonation(`kept in ${round}`),
};

async function retryDonation(key: string): Promise<void> {
  await accounts.get(key).open(key, []);
  await admin.resolveMessages('retry', failedFor(key));
  await untilEqual(() => getBalance(key), 101);
}

export const erasures: Topic = {
  async write(round) {
    const id = `erased in ${round}`;
    await using user = await connectWith({ token: await createToken({ secret, id }) });
    await createAppClient(user, PATIENT).accounts.get(id).open(id, []);
    await user.close();
    await new Eraser(admin, { principal: id }).erase();
  },
  read: (round) => assert.rejects(accounts.get(`erased in ${round}`).read(), { code: 'NotFound' }),
};

const listRepaired = (round: string) => ['closed', 'payer', 'payee'].map((role) => `${role} of ${round}`);

/** Brings back a closed account, and undoes a payment. The two accounts of the payment are linked. */
export const repairs: Topic = {
  async write(round) {
    const keys = listRepaired(round);
    const [closed = '', payer = '', payee = ''] = keys;
    for (const key of keys) await accounts.get(key).open(key, []);
    await accounts.get(closed).pay(payer, 10, 'right');
    const index = (await accounts.get(closed).close()) - (await admin.survey()).view.indexOffset;
    await accounts.get(payer).pay(payee, 50, 'wrong');
    const moment = [process.env['BACKUP']!, '--before', String(index), '--app', 'dist/code.js'];
    const plan = ['--keys', ...keys.map((key) => `accounts/${key}`), '--save', 'plan.json'];
    // The backup may not have the payment yet.
    await retry(async () => assert.match(await decoraft('history', 'replay', ...moment, ...plan), /payee/));
    const repair = () => decoraft('history', 'repair', 'plan.json', '--force');
    await repair().catch(async (error: Error & { stdout: string }) => {
      // The cluster deletes the rows of a destroyed entity later, and the backup may not have shown that yet.
      if (!error.stdout.includes(`Skipped accounts/${closed}: the cluster has another state`)) throw error;
      await retry(async () => {
        await decoraft('history', 'replay', ...moment, '--keys', `accounts/${closed}`, '--save', 'plan.json');
        await repair();
      });
    });
    assert.equal(await getBalance(payee), 100);
  },
  read: (round) => Promise.all(listRepaired(round).map((key) => accounts.get(key).read())),
};

/** Release 2 takes a fee of 2, and release 3 a fee of 3. */
export const rollbacks: Topic = {
  async write(round) {
    const key = `fees of ${round}`;
    const payee = `shop of ${round}`;
    for (const each of [key, payee]) await accounts.get(each).open(each, []);
    for (const release of [2, 3]) {
      await admin.rollBack({ application: 'bank', to: release });
      await accounts.get(key).pay(payee, 0, `release ${release}`);
    }
    assert.equal(await getBalance(key), 95);
  },
  read: (round) => accounts.get(`fees of ${round}`).read(),
};

/** Only the hashes of the states show the effects of these entries. */
export const administration: Topic = {
  async write() {
    await admin.configure({ timers: 50_000 });
    await admin.removeMachine('spare');
    await admin.reuseMachine('spare');
  },
};
