import { beforeEach, describe, expect, it } from 'vitest';
import type {
  MemberRecord,
  MembershipResponse,
  SilentMember,
} from '../../../src/features/membership/index.js';
import { createState } from '../../../src/features/membership/registry/membership-state.js';
import { type Revocations, revoke } from '../../../src/features/membership/registry/revocations.js';
import { RegistryLog } from './support/registry-log.js';

const TIMEOUT_MS = 1_000;
let log: RegistryLog;

beforeEach(() => {
  log = new RegistryLog();
});

function join(id?: string, ...groups: readonly string[]): MemberRecord {
  const request = { ...(id !== undefined && { id }), address: 'here:1', metadata: {}, groups };
  return (log.command('join', { ...request, timeoutMs: TIMEOUT_MS }) as { member: MemberRecord }).member;
}

/** Closes a member, and joins under its ID. */
function restart({ id, incarnation, groups }: MemberRecord): MemberRecord {
  log.command('resign', { id, incarnation }, 'close');
  return join(id, ...groups);
}

const member = (id: string): MemberRecord | undefined =>
  (log.query('member', id) as { member: MemberRecord | undefined }).member;

const leader = (group: string): string | undefined =>
  (log.query('groupLeader', group) as { leader: MemberRecord | undefined }).leader?.id;

/** Advances the log by the timeout and returns the leader's report about a member silent since. */
function createSilentMember({ id, incarnation, onlineVersion }: MemberRecord): SilentMember {
  log.timeMs += TIMEOUT_MS;
  return { id, incarnation, onlineVersion, lastSeenMs: log.timeMs - TIMEOUT_MS };
}

describe('taking members offline', () => {
  const markOffline = (term: number, silent: SilentMember): boolean =>
    (log.command('markOffline', term, [silent]) as MembershipResponse).changed;

  it('takes a silent member offline in the term of the report', () => {
    const ada = join('ada');
    expect(markOffline(log.term, createSilentMember(ada))).toBe(true);
    expect(member('ada')).toMatchObject({ isOnline: false, sinceMs: log.timeMs });
  });

  it('ignores reports of an earlier term', () => {
    const silent = createSilentMember(join('ada'));
    log.term += 1;
    expect(markOffline(log.term - 1, silent)).toBe(false);
    expect(member('ada')?.isOnline).toBe(true);
  });

  it('skips a member that has returned since', () => {
    const silent = createSilentMember(join('ada'));
    log.command('markOffline', log.term, [silent]);
    log.command('markOnline', log.term, [{ id: 'ada', incarnation: silent.incarnation }]);
    expect(markOffline(log.term, silent)).toBe(false);
    expect(member('ada')?.isOnline).toBe(true);
  });

  it('skips a member that has joined again since', () => {
    const ada = join('ada');
    const silent = createSilentMember(ada);
    restart(ada);
    expect(markOffline(log.term, silent)).toBe(false);
  });

  it('skips a member whose timeout has not passed in log time', () => {
    const silent = createSilentMember(join('ada'));
    expect(markOffline(log.term, { ...silent, lastSeenMs: silent.lastSeenMs + 1 })).toBe(false);
  });

  it('skips unknown members', () => {
    expect(markOffline(log.term, { id: 'eve', incarnation: 1, onlineVersion: 1, lastSeenMs: 0 })).toBe(false);
  });
});

describe('bringing members back online', () => {
  it('is ignored in an earlier term', () => {
    const silent = createSilentMember(join('ada'));
    log.command('markOffline', log.term, [silent]);
    const ada = { id: 'ada', incarnation: silent.incarnation };
    expect(log.command('markOnline', log.term - 1, [ada])).toMatchObject({ changed: false });
    expect(log.command('markOnline', log.term, [ada])).toMatchObject({ changed: true });
  });

  it('is ignored for an earlier incarnation', () => {
    const first = join('ada');
    const second = restart(first);
    log.command('markOffline', log.term, [createSilentMember(second)]);
    const { incarnation } = first;
    expect(log.command('markOnline', log.term, [{ id: 'ada', incarnation }])).toMatchObject({
      changed: false,
    });
  });

  it('is ignored for a member that has closed, whose last heartbeat was delayed', () => {
    const ada = { id: 'ada', incarnation: join('ada').incarnation };
    log.command('resign', ada, 'close');
    expect(log.command('markOnline', log.term, [ada])).toMatchObject({ changed: false });
  });
});

describe('a replaced member', () => {
  it('cannot join or leave groups, or remove its successor', () => {
    const first = join('ada', 'g');
    const ada = { id: 'ada', incarnation: first.incarnation };
    restart(first);
    expect(() => log.command('joinGroup', ada, 'h')).toThrow(/NotFound/);
    expect(() => log.command('leaveGroup', ada, 'g')).toThrow(/NotFound/);
    expect(log.command('leave', 'ada', first.incarnation)).toMatchObject({ changed: false });
    expect(log.command('resign', ada, 'leave')).toMatchObject({ changed: false });
    expect(member('ada')?.groups).toEqual(['g']);
  });
});

it('forgets the oldest revocations above 20,000, except those of members in the list', () => {
  const state = createState();
  const revocations: Revocations = new Map();
  state.members.set('id 0', join('id 0'));
  for (let at = 0; at <= 20_000; at++)
    revoke(state, revocations, `id ${at}`, { below: 9, reason: 'removed' });
  expect([revocations.size, ...revocations.keys()].slice(0, 3)).toEqual([20_000, 'id 0', 'id 2']);
});

describe('the leader of a group', () => {
  it('is the first to join, then the online member with the smallest ID, and stays leader when others return', () => {
    const [zoe, bob, ada] = [join('zoe', 'g'), join('bob', 'g'), join('ada', 'g')];
    expect(leader('g')).toBe('zoe');
    log.command('markOffline', log.term, [createSilentMember(ada)]);
    log.command('markOffline', log.term, [createSilentMember(zoe)]);
    expect(leader('g')).toBe('bob');
    log.command(
      'markOnline',
      log.term,
      [ada, zoe].map(({ id, incarnation }) => ({ id, incarnation })),
    );
    expect(leader('g')).toBe('bob');
    log.command('resign', { id: 'bob', incarnation: bob.incarnation }, 'leave');
    expect(leader('g')).toBe('ada');
  });

  it('is not elected on a confirmation from before its predecessor lost the lead', () => {
    const ada = { id: 'ada', incarnation: join('ada', 'g').incarnation };
    const { version: before } = log.command('joinGroup', ada, 'h') as MembershipResponse;
    const { version } = log.command('deleteGroup', 'g') as MembershipResponse;
    join('bob', 'g');
    log.command('confirmHandover', ada, before);
    expect(leader('g')).toBeUndefined();
    log.command('confirmHandover', ada, version);
    expect(leader('g')).toBe('bob');
  });

  it('is undefined while no member is online', () => {
    const ada = join('ada', 'g');
    log.command('markOffline', log.term, [createSilentMember(ada)]);
    expect(leader('g')).toBeUndefined();
    join('bob', 'g');
    expect(leader('g')).toBe('bob');
  });
});

describe('requests', () => {
  it('return the version, which grows by one with each change', () => {
    expect(log.query('view')).toEqual({ version: 0, members: [], groups: [] });
    join('ada');
    expect(log.command('createGroup', 'g')).toEqual({ version: 2, changed: true });
    expect(log.command('createGroup', 'g')).toEqual({ version: 2, changed: false });
    expect(log.command('deleteGroup', 'h')).toEqual({ version: 2, changed: false });
    for (const [name, ...args] of [
      ['members'],
      ['groups'],
      ['member', 'x'],
      ['groupMembers', 'g'],
      ['groupLeader', 'g'],
    ]) {
      expect([name, log.query(name ?? '', ...args)]).toMatchObject([name, { version: 2 }]);
    }
  });

  it('members without an ID get a unique one', () => {
    const [first, second] = [join(), join()];
    expect(first.id).not.toBe(second.id);
  });

  it.each([
    ['an empty id', { id: '' }],
    ['a long address', { address: 'x'.repeat(257) }],
    ['an empty address', { address: '' }],
    ['a group without a name', { groups: [''] }],
    ['too many groups', { groups: Array.from({ length: 257 }, (_, at) => `g${at}`) }],
    ['too much metadata', { metadata: { a: 'x'.repeat(4_096) } }],
    ['a timeout below the minimum', { timeoutMs: 499 }],
    ['an incarnation that leaves no room for later ones', { incarnation: Number.MAX_SAFE_INTEGER }],
    ['a timeout of NaN', { timeoutMs: Number.NaN }],
  ])('%s is rejected without any change', (_title, invalid) => {
    const request = { address: 'here:1', metadata: {}, groups: ['g'], timeoutMs: TIMEOUT_MS, ...invalid };
    expect(() => log.command('join', request)).toThrow(/InvalidArgument/);
    expect(log.query('view')).toEqual({ version: 0, members: [], groups: [] });
  });

  it('accept keys and names such as __proto__', () => {
    const metadata = JSON.parse('{"__proto__":"x","constructor":"y"}') as Record<string, string>;
    const request = {
      id: '__proto__',
      address: 'a',
      metadata,
      groups: ['constructor'],
      timeoutMs: TIMEOUT_MS,
    };
    log.command('join', request);
    expect(Object.entries(member('__proto__')?.metadata ?? {})).toEqual(Object.entries(metadata));
    expect(leader('constructor')).toBe('__proto__');
  });
});
