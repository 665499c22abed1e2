/** The state of the application's own classes, and the means by which clients reach it. */
import { Lock } from '@decoraft/collections/client';
import { CONFIGURATION_NAME, ConfigurationClient, Secret } from 'decoraft/client';
import { createToken } from 'decoraft/server';
import assert from 'node:assert/strict';
import { createAppClient } from '../generated/client.js';
import { TillClient } from '../generated/till.client.js';
import {
  addresses,
  app,
  cluster,
  connectWith,
  DECADES_MS,
  getBalance,
  PATIENT,
  retry,
  secret,
  tills,
  type Topic,
  untilEqual,
} from './common.js';

const { accounts, ledger } = app;
const NAMES = ['ann', 'bob', 'cem', 'dan', 'eva', 'fay', 'gil', 'hal'];

export const values: Topic = {
  async write(round) {
    const scalars = [null, undefined, true, -1.5, Infinity, 3n ** 50n, 'Zoë 🏦'];
    const containers = {
      map: new Map([[7, new Set(['x'])]]),
      bytes: Uint8Array.of(1, 254),
      day: new Date(0),
    };
    await ledger.file(round, { scalars, containers }, new Secret('sesame'));
  },
  async read(round) {
    const { document, password } = await ledger.open(round);
    return { document, password: password.reveal() };
  },
};

/** A replay under other rules than those of the release would store the document. */
export const rules: Topic = {
  write: (round) => assert.rejects(app.ledger.fileWithExcerpt(`excerpt of ${round}`), /two views/),
  read: async (round) => (await app.ledger.open(`excerpt of ${round}`)).document === undefined,
};

/** Like {@link rules}, for version 3 of the rules. */
export const rawJson: Topic = {
  write: (round) => assert.rejects(ledger.fileRawNumber(`raw number of ${round}`), /rawJSON/),
  read: async (round) => (await ledger.open(`raw number of ${round}`)).document === undefined,
};

const createContract = (round: string, edition: number) => `Contract ${edition} of ${round}. `.repeat(150);

/** RocksDB keeps a row of 2 KiB or more in a blob file. */
export const largeRows: Topic = {
  write: (round) => ledger.signContract(round, createContract(round, 1)),
  read: async (round) => assert.equal(await ledger.readContract(round), createContract(round, 1)),
  async finish(round) {
    await ledger.signContract(round, createContract(round, 2));
    assert.equal(await ledger.readContract(round), createContract(round, 2));
  },
};

export const tables: Topic = {
  async write(round) {
    await Promise.all(NAMES.toReversed().map((name) => ledger.post(round, `${round} row ${name}`)));
  },
  read: async (round) => ({
    rows: (await ledger.list(round, { limit: 100 })).items,
    byText: await ledger.search(`${round} row`),
  }),
};

export const entities: Topic = {
  async write(round) {
    for (const name of NAMES) await accounts.get(`${round} ${name}`).open(`${round} ${name}`, [round, name]);
    await accounts.get(`${round} ann`).pay(`${round} bob`, 20, 'rent');
    await assert.rejects(accounts.get(`${round} ann`).pay(`${round} bob`, 900, 'car'), /overdrawn/);
    await accounts.get(`${round} hal`).close();
  },
  read: (round) => Promise.all(NAMES.slice(0, -1).map((name) => accounts.get(`${round} ${name}`).read())),
  async finish(round) {
    await assert.rejects(accounts.get(`${round} hal`).read(), { code: 'NotFound' });
    await accounts.get(`${round} ann`).pay(`${round} bob`, 1, 'tip');
    assert.equal(await getBalance(`${round} bob`), 121);
  },
};

/** Reads the accounts of {@link entities}. */
export const indexes: Topic = {
  async write(round) {
    const { count, items } = await accounts.byLabel({ prefix: [round], limit: 1, count: true });
    assert.deepEqual([count, items[0]?.entity], [7, `${round} ann`]);
  },
  read: async (round) => ({
    byHolder: (await accounts.byHolder({ startsWith: `${round} `, reverse: true, limit: 100 })).items,
    byLabel: (await accounts.byLabel({ prefix: [round], limit: 100 })).items,
    count: await accounts.byLabel.count([round]),
  }),
  async finish(round) {
    const duplicate = { code: 'AlreadyExists' };
    await assert.rejects(accounts.get('twin').open(`${round} ann`, []), duplicate);
    await assert.rejects(accounts.get(`${round} ann`).pay(`${round} bob`, 1, 'rent'), duplicate);
  },
};

export const cursors: Topic<{ ofIndex: string; ofTable: string }> = {
  write: async (round) => ({
    ofIndex: (await accounts.byLabel({ prefix: [round], limit: 2 })).next!,
    ofTable: (await ledger.list(round, { limit: 2 })).next!,
  }),
  read: async (round, { ofIndex, ofTable }) => ({
    index: (await accounts.byLabel({ prefix: [round], limit: 2, after: ofIndex })).items,
    table: (await ledger.list(round, { limit: 2, after: ofTable })).items,
  }),
};

/** The access rule and the quotas apply to a user with a token. */
export const tokens: Topic<string> = {
  async write(round) {
    const id = `user of ${round}`;
    const token = await createToken({ secret, id, ttlMs: DECADES_MS });
    await using user = await connectWith({ token });
    const account = createAppClient(user, PATIENT).accounts.get(id);
    await account.open(id, []);
    await account.collectInterest(60);
    await untilEqual(() => getBalance(id), 160);
    return token;
  },
  async read(round, token) {
    await using user = await connectWith({ token });
    const own = createAppClient(user, PATIENT).accounts;
    await assert.rejects(own.get(`${round} ann`).read(), { code: 'PermissionDenied' });
    return await own.get(`user of ${round}`).read();
  },
};

/** The longest timeout of a session. Each new leader starts it again, so it also lasts in a recording. */
const DAY_MS = 86_400_000;

async function connectVisitor(id: string): Promise<typeof cluster> {
  const token = await createToken({ secret, id, roles: ['decoraft:admin'] });
  return connectWith({ token, sessionTimeoutMs: DAY_MS });
}

async function listSessions(principal: string): Promise<number[]> {
  const configuration = new ConfigurationClient(cluster, CONFIGURATION_NAME, PATIENT);
  const { sessions } = await configuration.sessions({ after: 0, principal });
  return sessions.map(({ id }) => id);
}

/** A client with a token leaves a brief session in each group, or part of a group, that has run its commands. */
export const briefSessions: Topic<number[]> = {
  async write(round) {
    const id = `visitor of ${round}`;
    await using visitor = await connectVisitor(id);
    await createAppClient(visitor, PATIENT).accounts.get(id).open(id, []);
    const ownTills = TillClient.entities(visitor.group('branches'), 'tills', PATIENT);
    for (const name of NAMES) await ownTills.get(`visited ${round} ${name}`).pass(`visited ${round}`, 1);
    return await listSessions(id);
  },
  read: async (round, sessions) => assert.deepEqual(await listSessions(`visitor of ${round}`), sessions),
};

/** A lock seals the brief session of a client. That session stays when the client closes its lease. */
export const sealedSessions: Topic<number[]> = {
  async write(round) {
    const id = `locker of ${round}`;
    await using locker = await connectVisitor(id);
    await createAppClient(locker, PATIENT).accounts.get(id).open(id, []);
    const sessions = await listSessions(id);
    await new Lock(locker, 'locks', id, PATIENT).acquire();
    await locker.close();
    await untilEqual(() => listSessions(id), sessions);
    return sessions;
  },
  read: async (round, sessions) => assert.deepEqual(await listSessions(`locker of ${round}`), sessions),
};

export const readTokens: Topic<string> = {
  write: async () => cluster.readToken(),
  read: (round, readToken) => ledger.with({ readToken, consistency: 'session' }).search(`${round} row`),
};

async function drawTicketOnce(key: string): Promise<unknown> {
  const token = await createToken({ secret, id: 'kiosk', roles: ['decoraft:admin'] });
  const response = await fetch(`http://${addresses[0]}/api/ledger/drawTicket`, {
    method: 'POST',
    headers: { authorization: `Bearer ${token}`, 'content-type': 'application/json', 'idempotency-key': key },
    body: '{}',
  });
  assert.equal(response.status, 200);
  return response.json();
}

/** The key makes a request safe to repeat. */
export const httpKeys: Topic<unknown> = {
  write: (round) => retry(() => drawTicketOnce(round)),
  read: async (round, ticket) => assert.equal(await retry(() => drawTicketOnce(round)), ticket),
};

const readTills = (round: string) => Promise.all(NAMES.map((name) => tills.get(`${round} ${name}`).read()));

/** Each till sends a message to the next one. After a split, some of these pass between the parts. */
async function passAround(round: string, expected: number): Promise<void> {
  const pass = (name: string, at: number) =>
    tills.get(`${round} ${name}`).pass(`${round} ${NAMES.at(at - 1)}`, 1);
  await Promise.all(NAMES.map(pass));
  await untilEqual(async () => (await readTills(round)).every(({ cash }) => cash === expected), true);
}

export const groups: Topic = {
  write: (round) => passAround(round, 1),
  async read(round) {
    // A page of a split group may end early.
    const items = await retry(async () => {
      const page = await tills.byCash({ prefix: [round], limit: 100 });
      assert.equal(page.items.length, NAMES.length);
      return page.items;
    });
    return { tills: await readTills(round), items };
  },
  finish: (round) => passAround(round, 2),
};
