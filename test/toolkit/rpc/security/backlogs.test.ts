import type { LoggedPrincipal } from 'decoraft/internal/base';
import { Split } from 'decoraft/internal/features/split';
import {
  encodeProposal,
  encodeTimestampedProposal,
  getSlot,
  machineId,
  SLOT_COUNT,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import { entities } from 'decoraft/server';
import { expect, test } from 'vitest';
import { createCall, GroupLog } from '../../../features/split/group-log.js';
import { FullReplica, toEntry } from '../../../support/replicas.js';
import { Stop } from './generated/operations.js';

const STOPS = machineId('stops');
const QUOTA = 5;
const ELSEWHERE = 'in another part';

const createUser = (id: string, quotas: Partial<LoggedPrincipal['quotas']> = {}): LoggedPrincipal => ({
  id,
  roles: [],
  quotas: { ...DEFAULT_QUOTAS, messages: QUOTA, ...quotas },
});
const count = (length: number): string[] => Array.from({ length }, (_, at) => `${at}`);
const findKey = (quarter: number): string =>
  count(100).find((key) => Math.floor((4 * getSlot(key)) / SLOT_COUNT) === quarter)!;

const EVE = createUser('eve-the-user');
const NEAR = findKey(0);
const MIDDLE = findKey(1);
const FAR = findKey(3);

test.each([
  ['a child', NEAR, [FAR]],
  ['the root', FAR, [NEAR]],
  ['a part beyond the next', MIDDLE, [FAR]],
  ['a child, sent through a nearby entity,', NEAR, [NEAR, FAR]],
])('dead letters in %s stop their user, and no other, until they are discarded', (_, from, route) => {
  const tree = new Tree();
  tree.split(NEAR, 1 / 4);
  expect(tree.press(EVE, from, route)).toBe(QUOTA);
  expect(tree.parts.map(({ replica }) => replica.nextDueMs)).toEqual([Infinity, Infinity, Infinity]);
  tree.run(createUser('ada'), from, 'pass', route, 'ada');
  tree.discard();
  tree.run(EVE, from, 'pass', route, 'eve');
  tree.settle();
  expect(tree.read(route.at(-1)!)).toEqual(['ada', 'eve']);
});

test('a debt in another part refuses its user before a message waits, until it frees room', () => {
  const tree = new Tree();
  const eve = createUser(EVE.id, { storedBytes: 5_000 });
  const accepted = tree.press(eve, NEAR, [FAR], String);
  expect(tree.read(FAR)).toEqual(count(accepted));
  tree.run(createUser(EVE.id), NEAR, 'pass', [FAR], 'with a raised quota');
  tree.run(eve, FAR, 'remove');
  tree.settle();
  tree.run(eve, NEAR, 'pass', [FAR], 'more');
});

test('messages count while they are queued for another part', () => {
  const tree = new Tree();
  for (const text of count(QUOTA)) tree.run(EVE, NEAR, 'pass', [FAR], text);
  tree.restart();
  expect(() => tree.run(EVE, NEAR, 'pass', [FAR], 'more')).toThrow('quota of 5 messages');
  tree.settle();
  tree.run(EVE, NEAR, 'pass', [FAR], 'more');
});

test('timers wait at twice the quota, and then run in order', () => {
  const tree = new Tree();
  for (const text of [...count(2 * QUOTA).fill(''), ...count(3)]) {
    tree.run(EVE, NEAR, 'passLater', [FAR], text);
    tree.settle();
  }
  expect(tree.read(FAR)).toEqual([]);
  tree.discard();
  expect(tree.read(FAR)).toEqual(count(3));
});

test('two full parts still pass on the messages that they have accepted', () => {
  const tree = new Tree();
  const generous = createUser(EVE.id, { messages: 100 });
  tree.run(EVE, NEAR, 'pass', [FAR, NEAR, FAR, NEAR], 'back');
  for (const key of [NEAR, FAR])
    for (let left = 2 * QUOTA; left > 0; left--) tree.run(generous, key, 'pass', [key], '');
  tree.users.set(EVE.id, EVE);
  tree.settle();
  expect(tree.read(NEAR)).toEqual(['back']);
});

test('a raised quota takes effect at once, and a share also stops a user', () => {
  const tree = new Tree();
  tree.press(EVE, NEAR, [FAR]);
  expect(tree.press(createUser(EVE.id, { messages: QUOTA + 2 }), NEAR, [FAR])).toBe(2);
  expect(tree.press(createUser(EVE.id, { messages: Infinity, heapBytes: 20_480 }), NEAR, [FAR])).toBe(3);
});

test('a user stays stopped when its senders and its waiting messages move to new parts', () => {
  const tree = new Tree();
  const eve = createUser(EVE.id, { storedBytes: 1_000 });
  // Only a burst gets past the report of the debt.
  for (const text of count(QUOTA)) tree.run(eve, MIDDLE, 'pass', [FAR], text);
  tree.settle();
  tree.split(MIDDLE, 1 / 4);
  expect(tree.press(eve, MIDDLE, [FAR])).toBe(0);
  tree.split(FAR, 3 / 4);
  expect(tree.press(eve, MIDDLE, [FAR])).toBe(0);
  for (let left = 3; left > 0; left--) {
    tree.run(eve, FAR, 'remove');
    tree.settle();
  }
  tree.run(eve, MIDDLE, 'pass', [FAR], 'more');
});

test('an erasure removes the ID from the reports as soon as the queues are empty', () => {
  const tree = new Tree();
  tree.press(EVE, NEAR, [FAR]);
  const findId = () =>
    tree.parts.map(({ replica }) =>
      Buffer.from(replica.get(Split).backlogs.section.save()!.head).includes(EVE.id),
    );
  expect(findId()).toEqual([true, true]);
  const targets = {
    principals: [EVE.id],
    entities: [{ machine: machineId('stops'), key: FAR }],
    shared: [],
    fingerprints: [],
  };
  tree
    .find(FAR)
    .append(toEntry({ kind: 'erasure.erase', ...targets, timeMs: 0, keepsParents: false, replyGraceMs: 0 }));
  tree.find(FAR).deliver(tree.find(NEAR));
  expect(findId()).toEqual([false, false]);
});

function createPart(name: string, parent?: GroupLog): GroupLog {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('stops', entities(Stop));
  return new GroupLog(name, parent, replica);
}

/** The parts of a split group, at first two. */
class Tree {
  readonly parts = [createPart('town')];
  /** The users with the quotas that their turns have. */
  readonly users = new Map<string, LoggedPrincipal>();

  constructor() {
    this.split(NEAR, 1 / 2);
  }

  find(key: string): GroupLog {
    return this.parts.find(({ replica }) => replica.get(Split).holdsPartition(key))!;
  }

  /** Splits the part of a key at a fraction of all slots. */
  split(key: string, fraction: number): void {
    const parent = this.find(key);
    const child = createPart(`town--${this.parts.length + 1}`, parent);
    parent.append(toEntry({ kind: 'split.start', group: child.name, from: fraction * SLOT_COUNT }));
    parent.finishSplit(child);
    this.parts.push(child);
    this.settle();
  }

  run(user: LoggedPrincipal, key: string, method: string, ...args: unknown[]): void {
    if (!this.users.has(user.id)) {
      this.parts[0]!.open(user);
      this.settle();
    }
    this.users.set(user.id, user);
    const part = this.find(key);
    const { id, lastApplied } = part.replica.sessions.ofPrincipal(user.id)[0]!;
    const origin = { session: id, sequence: lastApplied + 1, acknowledged: lastApplied };
    part.append({ kind: 'command', origin, calls: [createCall(method, [key, ...args], STOPS)] }, user);
  }

  read(key: string): string[] {
    return decodeValue(this.find(key).replica.queries.run(createCall('read', [key], STOPS))) as string[];
  }

  /** Sends messages until another part stops that, and returns their number. */
  press(user: LoggedPrincipal, from: string, route: string[], getText = (_at: number) => ''): number {
    let accepted = 0;
    expect(() => {
      for (; accepted < 30; accepted++) {
        this.run(user, from, 'pass', route, getText(accepted));
        this.settle();
      }
    }).toThrow(ELSEWHERE);
    return accepted;
  }

  discard(): void {
    for (const part of this.parts)
      part.append({ kind: 'resolve-messages', action: 'discard', selection: { state: 'failed' } });
    this.settle();
  }

  restart(): void {
    for (const { replica } of this.parts) replica.restore(replica.snapshot());
  }

  /** Does the work of the leaders for a while, and then restores each part from a snapshot. */
  settle(): void {
    for (let left = 6; left > 0; left--) for (const part of this.parts) this.#lead(part);
    this.restart();
  }

  #lead(part: GroupLog): void {
    const { replica } = part;
    for (const [id, user] of this.users)
      if (replica.quotas.active.has(id)) part.append({ kind: 'user-turns', users: [id] }, user);
    const data = encodeTimestampedProposal(replica.time + 100, encodeProposal({ kind: 'advance-time' }));
    if (replica.nextDueMs < Infinity) replica.apply({ index: replica.appliedIndex + 1, term: 1, data });
    for (const { group, lane, outgoing } of replica.get(Split).state.links) {
      const neighbour = this.parts.find(({ name }) => name === group)!;
      if (outgoing.length > 0) part.deliver(neighbour, lane);
    }
  }
}
