import { cmd, DecoraftError, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { SecureCluster } from '../../toolkit/rpc/security/secure-cluster.js';
import { FaultyLinks } from '../../support/faulty-links.js';
import { defineUncompiled } from '../../support/releases.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { probing } from './accounts.machine.js';
import { AccountsClient } from './generated/accounts.client.js';
import { MailerClient } from './generated/mailer.client.js';
import { Accounts as ReleasedAccounts, Mailer } from './generated/operations.js';

/** A release would have its own copy of `probing`. */
class Accounts extends ReleasedAccounts {}
defineUncompiled(Accounts);

const REFUSE = () => ({ issues: [{ message: 'no' }] });

beforeEach(() => void Object.assign(probing, { values: [], validate: (value: unknown) => ({ value }) }));

async function getError(call: () => unknown): Promise<DecoraftError> {
  const error = await Promise.resolve()
    .then(call)
    .catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(DecoraftError);
  return error as DecoraftError;
}

describe('a method with an input schema', () => {
  it('receives its output, with transforms and defaults', () => {
    const accounts = testMachine(new Accounts());
    accounts.open({ name: ' Ada ', emails: [] });
    expect(accounts.find('ADA')).toEqual({ name: 'ada', emails: [], plan: 'free' });
    expect(accounts.join(' A')).toBe(' A,3');
    expect(accounts.join('a', undefined, 'BO', 'CY')).toBe('a,3,bo,cy');
  });

  it('fails with the issues of all arguments, as plain JSON', async () => {
    const accounts = testMachine(new Accounts());
    const error = await getError(() => accounts.open({ name: 'a', emails: ['a@example.com', 'b'] }));
    expect(error.message).toMatch(/^InvalidArgument: Accounts.open: added.name: Too small.* \(and 1 more\)$/);
    expect(JSON.parse(JSON.stringify(error.issues))).toEqual([
      { path: ['added', 'name'], message: expect.stringContaining('Too small') },
      { path: ['added', 'emails', 1], message: 'Invalid email address' },
    ]);
    const { issues } = await getError(() => accounts.join('a', 10, 'bo', 'c'));
    expect(issues?.map(({ path }) => path)).toEqual([['count'], ['names', 1]]);
  });

  it('reports a wrong type as an issue too', async () => {
    const { issues } = await getError(() =>
      testMachine(new Accounts()).open({ name: 'ada', emails: [1 as never] }),
    );
    expect(issues).toEqual([{ path: ['added', 'emails', 0], message: 'must be a string, got a number' }]);
  });

  it('limits the number and the size of issues', async () => {
    const accounts = testMachine(new Accounts());
    const many = await getError(() => accounts.open({ name: 'ada', emails: Array(1_000).fill('') }));
    expect(many.issues).toHaveLength(100);
    expect(many.message).toContain('and 999 more');
    const huge = 'x'.repeat(100_000);
    const path = [{ key: huge }, Symbol('key'), { key: 1n }, ...Array(1_000).fill(huge)];
    probing.validate = () => ({ issues: Array.from({ length: 100 }, () => ({ message: huge, path })) });
    const { issues, message } = await getError(() => accounts.note(''));
    expect(issues?.[0]?.path.slice(2, 4)).toEqual(['', '']);
    expect(JSON.stringify(issues).length + message.length).toBeLessThan(16_384);
  });

  it.each([
    ['throws', () => JSON.parse('{') as object, 'the schema of text threw: '],
    ['never resolves', () => new Promise(() => undefined), 'threw or is asynchronous'],
    ['rejects', () => Promise.reject(new Error('late')), 'threw or is asynchronous'],
    ['returns another type', () => ({ value: 1 }), 'got a number, in the output of the input schema'],
  ])('does not run if the schema %s', async (_, validate, message) => {
    const accounts = testMachine(new Accounts());
    probing.validate = validate;
    expect(await getError(() => accounts.note('a'))).toMatchObject({
      code: 'InvalidArgument',
      message: expect.stringContaining(message),
      issues: undefined,
    });
    expect(accounts.getNotes()).toEqual([]);
  });

  it('does not run the schema for timers and messages', () => {
    const accounts = testMachine(new Accounts(), { name: 'accounts' });
    probing.validate = REFUSE;
    accounts.noteLater('a');
    accounts.$advance(10);
    expect([accounts.getNotes(), probing.values]).toEqual([['a', 'a'], []]);
  });

  it('of an entity does not pass the key to the schema', async () => {
    const all = testMachine(entities(Accounts));
    all.get('X').open({ name: 'ADA', emails: [] });
    expect(all.get('X').find(' ada')?.name).toBe('ada');
    expect((await getError(() => all.get('Y').join('a', 10))).issues?.[0]?.path).toEqual(['count']);
    expect(all.keys()).toEqual(['X']);
  });

  it('is refused at the start if the option is wrong', () => {
    expect(() => cmd({ input: undefined as never })).toThrow('must be a Standard Schema');
    expect(() => cmd({ input: [z.string(), {} as never] })).toThrow('got a schema, object');
    class Extra extends StateMachine {
      @cmd({ input: z.string() }) run(): void {}
    }
    defineOperations(Extra, 'machine Extra\ncmd run(): void');
    expect(() => testMachine(new Extra())).toThrow(
      'Extra.run has 0 parameter(s), but its option input has 1',
    );
  });
});

describe('three nodes', () => {
  let cluster: VirtualCluster;
  let accounts: AccountsClient;

  beforeEach(async () => {
    cluster = await VirtualCluster.start({}, { machines: () => ({ accounts: new Accounts() }) });
    accounts = new AccountsClient(await cluster.connect(), 'accounts');
  });
  afterEach(() => cluster.close());

  it('run a schema once, log its output, and replay the log without it', async () => {
    probing.validate = (value) => ({ value: `${String(value)} ${probing.values.length}` });
    await cluster.during(accounts.note('a'));
    probing.validate = REFUSE;
    await cluster.closeNode('a', 'b', 'c');
    await Promise.all(['a', 'b', 'c'].map((id) => cluster.startNode(id)));
    expect(await cluster.during(accounts.getNotes())).toEqual(['a 1']);
    expect(probing.values).toEqual(['a']);
  });

  it('run the valid commands of a batch, in order', async () => {
    probing.validate = (value) => (value === 'bad' ? REFUSE() : { value });
    const texts = ['a', 'bad', 'b', 'bad', 'bad', 'c'];
    const calls = texts.map((text) => accounts.note(text).catch((error: DecoraftError) => error));
    const refused = expect.objectContaining({
      issues: [{ path: ['text'], message: 'no' }],
      mayHaveHappened: false,
    });
    expect(await cluster.during(Promise.all(calls))).toEqual([1, refused, 2, refused, refused, 3]);
    expect(await cluster.during(accounts.note('d'))).toBe(4);
    expect(probing.values.filter((value) => value === 'a' || value === 'bad')).toHaveLength(4);
  });

  it('return the first reply to a retry, although the schema would refuse it now', async () => {
    const links = new FaultyLinks(cluster.network, cluster.clock);
    const client = await cluster.connect({ transport: links });
    await cluster.during(client.root.commands.openLease());
    const cutOff = new AccountsClient(client, 'accounts');
    const leader = cluster.address(await cluster.leader());
    probing.validate = (value) => {
      links.silence(leader);
      probing.validate = REFUSE;
      return { value };
    };
    expect(await cluster.during(cutOff.with({ timeoutMs: 60_000 }).note('a'))).toBe(1);
    expect(probing.values).toEqual(['a', 'a']);
    expect(await cluster.during(accounts.getNotes())).toEqual(['a']);
    links.heal();
  });

  it('check queries and live queries', async () => {
    expect((await getError(() => cluster.during(accounts.find('a')))).issues?.[0]?.path).toEqual(['wanted']);
    const refused = accounts.live.find('a')[Symbol.asyncIterator]();
    expect((await getError(() => cluster.during(refused.next()))).issues?.[0]?.path).toEqual(['wanted']);
    const values = accounts.live.find('ADA')[Symbol.asyncIterator]();
    expect((await cluster.during(values.next())).value).toBeUndefined();
    await cluster.during(accounts.open({ name: 'Ada', emails: [] }));
    expect((await cluster.during(values.next())).value).toMatchObject({ name: 'ada' });
    await values.return?.();
  });
});

describe('a node with authentication', () => {
  const cluster = new SecureCluster();
  const signIn = async (...roles: string[]) => {
    const token = await cluster.createToken('ada', ...roles);
    const { client } = await cluster.connect({ token });
    // A refused command that has travelled with the opening of its session is sent, and checked, again.
    await client.root.commands.openLease();
    return { accounts: new AccountsClient(client, 'accounts'), mailer: new MailerClient(client, 'mailer') };
  };

  beforeAll(() =>
    cluster.startAll(
      {
        machines: { accounts: new Accounts() },
        services: { mailer: new Mailer() },
        authorize: (_, { args }) => args[0] !== 'root',
      },
      ['a'],
    ),
  );
  afterAll(() => cluster.close());

  it('runs no schema for a caller without the role', async () => {
    const { accounts, mailer } = await signIn('guest');
    await expect(accounts.note('a')).rejects.toThrow('PermissionDenied');
    await expect(mailer.greet('ada', 'a')).rejects.toThrow('PermissionDenied');
    expect(probing.values).toEqual([]);
  });

  it('passes the output to authorize(), and still runs a schema once', async () => {
    const { accounts, mailer } = await signIn('user');
    probing.validate = (value) => ({ value: String(value).trim() });
    await expect(accounts.note(' root')).rejects.toThrow('PermissionDenied');
    await expect(accounts.find('ROOT')).rejects.toThrow('PermissionDenied');
    await expect(mailer.greet('ROOT', 'a')).rejects.toThrow('PermissionDenied');
    await accounts.note('b');
    expect(await mailer.greet('ADA', ' hello ')).toBe('hello ada');
    expect(probing.values).toEqual([' root', 'a', 'b', ' hello ']);
  });

  it.each(['user', 'decoraft:admin'])(
    'checks the arguments and stream items of a service: %s',
    async (role) => {
      const { mailer } = await signIn(role);
      const { issues } = await getError(() => mailer.greet('a', ''));
      expect(issues?.[0]?.path).toEqual(['user']);
      expect(await mailer.list(stream('ADA', 'BO'), '+')).toBe('ada+bo');
      expect((await getError(() => mailer.list(stream('ADA'), ''))).issues?.[0]?.path).toEqual(['separator']);
      expect((await getError(() => mailer.list(stream('ADA', 'B'), '+'))).message).toContain(
        'item 2 of users',
      );
    },
  );
});

async function* stream(...items: string[]): AsyncGenerator<string> {
  yield* items;
}
