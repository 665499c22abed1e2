/** Tries to change every kind of value, by every way to reach it, from every kind of code that may only read. */
import type { CheckAccess } from 'decoraft/internal/base';
import { entities } from 'decoraft/server';
import lodash from 'lodash';
import { describe, expect, it } from 'vitest';
import { scaled } from '../../../support/seeds.js';
import { createReplica, SharedLog, toCall, toUser, unwrap } from '../nested/support.js';
import { ATTEMPTS } from './attempts.js';
import { KeyedVault, OWN_ATTEMPTS, PrivateVault, Vault } from './vault.js';

const USER = toUser('ada');
const AS_USER = Object.assign(() => USER, { principal: USER }) as CheckAccess;

/** Only the first of its two replicas runs queries. */
class VaultLog extends SharedLog {
  /** The messages of the bugs that the first replica has reported. */
  readonly bugs: string[];

  constructor(type = KeyedVault) {
    const bugs: string[] = [];
    const createMachines = () => ({ single: new Vault(), vaults: entities(type) });
    super([
      createReplica(createMachines(), { onBug: ({ error }) => bugs.push(error.message) }),
      createReplica(createMachines()),
    ]);
    this.bugs = bugs;
    this.call('single.addRow', 'kept');
    this.call('vaults.addRow', 'a', 'kept');
  }

  watch(target: string, ...args: unknown[]): unknown {
    return unwrap(this.replica.watch(toCall(target, args), () => undefined).outcome);
  }

  /** Makes a request while the rule has an attempt. */
  withRule(name: string, request: () => unknown): unknown {
    this.call('vaults.configure', 'a', '', name);
    return request();
  }

  callAsUser(target: string, ...args: unknown[]): unknown {
    this.principal = USER;
    this.openSession();
    const result = this.call(target, ...args);
    this.principal = undefined;
    this.openSession();
    return result;
  }

  readAll(): unknown {
    return [this.query('single.contents'), this.query('vaults.contents', 'a')];
  }

  expectUnchanged(): void {
    expect(this.readAll()).toStrictEqual(new VaultLog().readAll());
    expect(this.replica.stateHash()).toBe(this.replicas[1]!.stateHash());
  }
}

type Reader = (log: VaultLog, attempt: string) => unknown;

const SINGLE_READERS: Record<string, Reader> = {
  'a query': (log, name) => log.query('single.attempt', name),
  'a live query': (log, name) => log.watch('single.attempt', name),
};

const ENTITY_READERS: Record<string, Reader> = {
  'a query': (log, name) => log.query('vaults.attempt', 'a', name),
  'a live query': (log, name) => log.watch('vaults.attempt', 'a', name),
  'the receiver of a query': (log, name) => log.query('vaults.attemptOn', 'b', 'a', name),
  'a live query that calls itself': (log, name) => log.watch('vaults.attemptOn', 'a', 'a', name),
  'the receiver of a command': (log, name) => log.call('vaults.attemptInCommand', 'b', 'a', name, false),
  'a receiver that the command has changed': (log, name) =>
    log.call('vaults.attemptInCommand', 'b', 'a', name, true),
  'a query that its own command calls': (log, name) =>
    log.call('vaults.attemptInCommand', 'a', 'a', name, false),
  'an index': (log, name) => log.call('vaults.configure', 'a', name, ''),
  'the rule of a query': (log, name) =>
    log.withRule(name, () => unwrap(log.replica.query(toCall('vaults.attempt', ['a', '']), AS_USER))),
  'the rule of a command': (log, name) =>
    log.withRule(name, () => log.callAsUser('vaults.configure', 'a', '', '')),
};

/** A sample still has each write and each path. */
function listAttempts(): readonly string[] {
  const step = Math.round(ATTEMPTS.size / scaled(ATTEMPTS.size)) || 1;
  return [...ATTEMPTS.keys()].filter((_name, at) => at % step === 0);
}

describe.each([
  ['a single machine', SINGLE_READERS, KeyedVault],
  ['an entity', ENTITY_READERS, KeyedVault],
  [
    'an entity with a # method',
    lodash.pick(ENTITY_READERS, 'a live query that calls itself', 'an index', 'the rule of a command'),
    PrivateVault,
  ],
])('in %s', (_machine, readers, type) => {
  it.for(Object.entries(readers))('%s fails at each write', { tags: 'sampled' }, ([reader, read]) => {
    const log = new VaultLog(type);
    const code = reader.includes('rule') ? 'PermissionDenied' : 'CommandRejected';
    for (const name of [...listAttempts(), ...OWN_ATTEMPTS.keys()]) {
      const action = OWN_ATTEMPTS.has(name) ? name : '(change|freeze) this.shelves';
      expect(read(log, name), name).toBe(code);
      expect(log.bugs.splice(0).at(-1), name).toMatch(new RegExp(`^only a command may ${action}; move`));
    }
    expect(read(log, 'no write')).toBeUndefined();
    log.expectUnchanged();
  });
});

it('the index of a table fails at each write', { tags: 'sampled' }, () => {
  const log = new VaultLog();
  // A row is frozen, so these two change nothing, and reach no trap.
  for (const name of listAttempts().filter((each) => !/with (freeze|Reflect.set)$/.test(each)))
    expect(log.call('vaults.addRow', 'a', name), name).toBe('CommandRejected');
  log.expectUnchanged();
});

it('no write to a row reaches its table or the cache', { tags: 'sampled' }, () => {
  const log = new VaultLog();
  for (const name of listAttempts()) log.query('vaults.attemptOnRow', 'a', name);
  log.expectUnchanged();
});
