/** A user receives the same verdict, whichever way its call takes. */
import { type AccessRule, ref, type StateMachine } from 'decoraft';
import type { DecoraftError } from 'decoraft/client';
import { entities } from 'decoraft/server';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { createRequest, STREAM } from '../../../features/http/support.js';
import { PATIENT, POLL, SecureCluster } from '../../rpc/security/secure-cluster.js';
import { defineUncompiled } from '../../../support/releases.js';
import { collect } from '../../../support/streams.js';
import { DossierClient } from './generated/dossier.client.js';
import { Dossier, Payslip, Porter, Roster } from './generated/operations.js';
import { PayslipClient } from './generated/payslip.client.js';
import { PorterClient } from './generated/porter.client.js';
import { RosterClient } from './generated/roster.client.js';
import type { PayslipIndex } from './verdicts.machine.js';

/** All calls are for the key `ada`. Ada and Max are on its roster. */
const ROLES = { root: ['decoraft:admin'], ada: [], max: ['staff'], sam: ['staff'], eve: [] };

const isMember: AccessRule<Dossier> = (_caller, key) => ref(Roster, 'rosters', key).hasCaller();
const assertMember: AccessRule<Dossier> = (_caller, key) => ref(Roster, 'rosters', key).assertCaller();
const isStranger: AccessRule<Dossier> = (...args) => {
  try {
    return !assertMember(...args);
  } catch {
    return true;
  }
};
/** One run stays below the limit of 1,000 entities, but the runs for two users do not. */
const readsMany: AccessRule<Dossier> = ({ id }) =>
  Array.from({ length: 501 }).every((_, at) => !ref.exists(Roster, 'rosters', `${id}${at}`));

interface Policy extends Partial<Pick<typeof StateMachine, 'access' | 'roles'>> {
  readonly name: string;
  /** Selects the methods that declare the role `staff`. */
  readonly isForStaff?: true;
  readonly admitted: string;
}

const POLICIES: readonly Policy[] = [
  { name: 'open', access: 'everybody', roles: ['*'], admitted: 'ada max sam eve' },
  { name: 'no-roles', access: 'everybody', admitted: '' },
  { name: 'empty-roles', access: 'owner', roles: [], admitted: '' },
  { name: 'class-roles', access: 'everybody', roles: ['staff'], admitted: 'max sam' },
  { name: 'method-roles', access: 'everybody', roles: ['*'], isForStaff: true, admitted: 'max sam' },
  { name: 'owner', access: 'owner', admitted: 'ada' },
  { name: 'owner-and-roles', access: 'owner', isForStaff: true, admitted: '' },
  { name: 'rule-of-roles', access: ({ roles }) => roles.includes('staff'), admitted: 'max sam' },
  { name: 'rule-with-ref', access: isMember, admitted: 'ada max' },
  { name: 'rule-and-roles', access: isMember, roles: ['staff'], admitted: 'max' },
  { name: 'rule-that-throws', access: assertMember, admitted: 'ada max' },
  { name: 'rule-that-catches', access: isStranger, admitted: 'sam eve' },
  { name: 'rule-near-a-limit', access: readsMany, roles: ['staff'], admitted: 'max sam' },
];

const INDEXES: readonly (readonly [name: PayslipIndex, admitted: string])[] = [
  ['closed', ''],
  ['rolesAlone', ''],
  ['open', 'ada max sam eve'],
  ['forStaff', 'max sam'],
  ['forOwner', 'ada'],
  ['forMembers', 'ada max'],
];

const cluster = new SecureCluster();
let users: User[];

beforeAll(async () => {
  await cluster.startAll(
    { http: true, machines: createMachines(), settings: { cacheBytes: 0 }, quotas: { workMs: Infinity } },
    ['a'],
  );
  users = await Promise.all(Object.entries(ROLES).map(([id, roles]) => signIn(id, roles)));
  await users[0]!.rosters.get('ada').set(['ada', 'max']);
});
afterAll(() => cluster.close());

it.each(POLICIES)('$name admits $admitted in every way', async ({ admitted, name, isForStaff }) => {
  const suffix = isForStaff ? 'ForStaff' : '';
  const read = `read${suffix}` as const;
  const write = `write${suffix}` as const;
  const onWritten = `onWritten${suffix}` as const;
  await expectVerdicts(admitted, ({ getDossier, porter, request }) => ({
    query: () => getDossier(name)[read](),
    command: () => getDossier(name)[write](),
    'ref in a query': () => porter.read(name, read),
    'ref in a command': () => porter.write(name, write),
    'ref in a live query': () => readFirst(porter.live.read(name, read)),
    'live query': () => readFirst(getDossier(name).live[read]()),
    subscription: async () => {
      const events: number[] = [];
      let failure: unknown;
      const subscription = await getDossier(name)[onWritten]((writes) => void events.push(writes));
      void subscription.ended.then((reason) => (failure = reason));
      await users[0]!.getDossier(name).write();
      await expect.poll(() => failure ?? events[0], { ...POLL, interval: 2 }).toBeDefined();
      if (failure) throw failure;
    },
    'HTTP query': () => request(`${name}/ada/${read}`),
    'HTTP command': () => request(`${name}/ada/${write}`, {}),
    'HTTP live query': () => request(`${name}/ada/${read}`, undefined, STREAM),
    'HTTP subscription': () => request(`${name}/ada/${onWritten}`, undefined, STREAM),
  }));
});

it.each(INDEXES)('the index %s admits %j in every way', async (name, admitted) => {
  const range = { prefix: 'ada', limit: 1 };
  await expectVerdicts(admitted, ({ payslips, porter, request }) => ({
    query: () => payslips[name](range),
    'ref in a query': () => porter.list(name),
    'ref in a command': () => porter.count(name),
    'ref in a live query': () => readFirst(porter.live.list(name)),
    'live query': () => readFirst(payslips.live[name](range)),
    HTTP: () => request(`payslips/${name}`, range),
  }));
});

it('ends the streams of a user whom another entity removes, and no others', async () => {
  const roster = users[0]!.rosters.get('project');
  await roster.set(['ada', 'max']);
  const [ofAda, ofMax] = users.slice(1).map(({ getDossier }) => getDossier('rule-with-ref', 'project'));
  const streams = [ofAda!, ofMax!].flatMap((dossier) =>
    [dossier.onWritten(), dossier.live.read()].map(collect),
  );
  const readLatest = () => streams.map((seen) => seen.at(-1));
  await expect.poll(() => ofAda!.write().then(readLatest), POLL).not.toContain(undefined);
  await roster.set(['ada']);
  await ofAda!.write();
  const writes = await ofAda!.read();
  await expect.poll(readLatest, POLL).toEqual([writes, writes, 'PermissionDenied', 'PermissionDenied']);
  expect(streams.slice(2).flat()).not.toContain(writes);
});

it.each([
  { roles: { 'open.read': ['staff'] } },
  { roles: { 'payslips.open': ['staff'] } },
  { roles: { 'no-roles': ['staff'] } },
])('a node does not start with %j, which ref could not follow', async (rules) => {
  const other = new SecureCluster();
  onTestFinished(() => other.close());
  const started = other.startAll({ machines: createMachines(), ...rules }, ['a']);
  await expect(started).rejects.toThrow('a machine calls it with ref');
});

function createMachines() {
  const dossiers = POLICIES.map(({ access, name, roles }) => {
    class Guarded extends Dossier {
      static override readonly access = access;
      static override readonly roles = roles;
    }
    defineUncompiled(Guarded);
    return [name, entities(Guarded)] as const;
  });
  const others = { payslips: entities(Payslip), porter: new Porter(), rosters: entities(Roster) };
  return { ...Object.fromEntries(dossiers), ...others };
}

type User = Awaited<ReturnType<typeof signIn>>;

async function signIn(id: string, roles: readonly string[]) {
  const token = await cluster.createToken(id, ...roles);
  const { client } = await cluster.connect({ token });
  return {
    id,
    getDossier: (name: string, key = 'ada') => DossierClient.entities(client, name, PATIENT).get(key),
    payslips: PayslipClient.entities(client, 'payslips', PATIENT),
    porter: new PorterClient(client, 'porter', PATIENT),
    rosters: RosterClient.entities(client, 'rosters', PATIENT),
    request: async (path: string, body?: object, headers = {}): Promise<void> => {
      const url = `http://${cluster.peers['a']}/api/${path}`;
      const response = await fetch(
        createRequest(url, body, { authorization: `Bearer ${token}`, ...headers }),
      );
      if (!response.ok) throw await response.json();
      await response.body?.cancel();
    },
  };
}

/** Leaves the query open until the test ends, so that the node could share its result with the next user. */
function readFirst(results: AsyncIterable<unknown>): Promise<unknown> {
  const iterator = results[Symbol.asyncIterator]();
  onTestFinished(() => void iterator.return?.());
  return iterator.next();
}

/** The administrator calls first, and is always admitted. */
async function expectVerdicts(
  admitted: string,
  listWays: (user: User) => Record<string, () => Promise<unknown>>,
) {
  for (const user of users) {
    const expected = ['root', ...admitted.split(' ')].includes(user.id) ? 'admitted' : 'PermissionDenied';
    for (const [way, call] of Object.entries(listWays(user))) {
      const verdict = await call().then(
        () => 'admitted',
        ({ code }: DecoraftError) => code,
      );
      expect.soft(verdict, `${user.id}: ${way}`).toBe(expected);
    }
  }
}
