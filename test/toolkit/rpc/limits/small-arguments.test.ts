/** A user pays for what its command produces, however small the arguments are. */
import type { LoggedQuotas } from 'decoraft/internal/base';
import { machineId } from 'decoraft/internal/protocol';
import { decodeValue, DEFAULT_QUOTAS, encodeValue } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import { describe, expect, it } from 'vitest';
import { createCall, GroupLog } from '../../../features/split/group-log.js';
import { FullReplica } from '../../../support/replicas.js';
import { Pad, Sheet } from './generated/operations.js';

/** The defaults of a large node. */
const ROOMY = { storedBytes: 600e6, machineBytes: 80e6 };

describe.each([
  ['a new entity', 'a', undefined],
  ['a small entity', 'a', 20],
  ['a large entity', 'a', 200_000],
  ['a single machine', undefined, 20],
])('%s', (_, key, length) => {
  it.each(['field', 'rows', 'nested'])('refuses %s above the quota, and stays as it was', (place) => {
    const { count, run } = start({ storedBytes: 1e6 }, key);
    if (length) run('pad', place, length);
    const before = count();
    expect(() => run('pad', place, 1.1e6)).toThrow('quota of 1000000');
    expect(count()).toBe(before);
    run('pad', place, 500_000);
  });

  it.each([
    ['field', /commandBytes|entityBytes/],
    ['rows', /commandBytes/],
    ['nested', /commandBytes/],
    ['event', /commandBytes/],
    ['result', /commandBytes/],
    ['timer', /timers/i],
    ['message', /messages/],
  ])('refuses 9 MB as %s under a large quota', { tags: 'slow' }, (place, limit) => {
    const { run } = start(ROOMY, key);
    if (length) run('pad', 'field', length);
    expect(() => run('pad', place, 9e6)).toThrow(limit);
  });
});

it('counts the deletions of a command, and undoes them with a refusal', () => {
  const { count, run } = start({ storedBytes: 1e6 }, 'a');
  run('pad', 'field', 300_000);
  expect(() => run('replace', 1.1e6)).toThrow('storedBytes');
  expect(count()).toBe(20);
  run('pad', 'field', 600_000);
  run('replace', 1);
  run('replace', 900_000);
});

it('limits the fields of an entity, but not its rows', { tags: 'slow' }, () => {
  const { run } = start(ROOMY, 'a');
  for (const place of ['field', 'rows', 'rows']) run('pad', place, 5e6);
  expect(() => run('pad', 'field', 5e6)).toThrow('entityBytes');
  expect(() => run('replace', 14e6)).toThrow('entityBytes');
  run('replace', 1);
});

it('lets a user shrink an entity that is above a lowered limit', { tags: 'slow' }, () => {
  const quotas = { storedBytes: 1e9 };
  const { run } = start(quotas, 'a');
  run('replace', 10e6);
  quotas.storedBytes = 1e8;
  run('replace', 9e6);
  expect(() => run('replace', 9.1e6)).toThrow('entityBytes');
});

it('charges about the bytes that index entries take', () => {
  const { replica, run } = start({}, `${'t'.repeat(36)}/1`);
  const empty = replica.snapshot().length;
  run('write', Array.from({ length: 900 }, (_, at) => `word${at}`).join(' '));
  const ratio = replica.quotas.getUsed('eve', 'storedBytes') / (replica.snapshot().length - empty);
  expect(ratio).toBeGreaterThan(0.8);
  expect(ratio).toBeLessThan(1.05);
});

function start(quotas: Partial<LoggedQuotas>, key: string | undefined) {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('pad', new Pad());
  replica.register('sheets', entities(Sheet));
  const log = new GroupLog(undefined, undefined, replica);
  const getEve = () => ({ id: 'eve', roles: [], quotas: { ...DEFAULT_QUOTAS, ...quotas } });
  const session = log.open(getEve());
  const toCall = (name: string, args: unknown[]) =>
    key ? createCall(name, [key, ...args], machineId('sheets')) : createCall(name, args, machineId('pad'));
  const run = (name: string, ...args: unknown[]): void => {
    const { lastApplied } = replica.sessions.get(session)!;
    const origin = { session, sequence: lastApplied + 1, acknowledged: lastApplied };
    log.append({ kind: 'command', origin, calls: [toCall(name, args)] }, getEve());
  };
  return { replica, run, count: () => decodeValue(replica.queries.run(toCall('count', []))) };
}
