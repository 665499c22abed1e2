import { StateMachine } from 'decoraft';
import type { LoggedPrincipal } from 'decoraft/internal/base';
import { Split } from 'decoraft/internal/features/split';
import { ALL_SLOTS, machineId } from 'decoraft/internal/protocol';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { describe, expect, it } from 'vitest';
import { toEntry } from '../../../support/replicas.js';
import { createCall } from '../../../features/split/group-log.js';
import { STAYS } from '../../../features/split/support.js';
import { Drive } from './drive.js';
import { Folder } from './generated/operations.js';
import { FirstFolder, PartitionedFolder, ReversedFolder } from './releases.js';

const createUser = (id: string, quotas: Partial<LoggedPrincipal['quotas']> = {}): LoggedPrincipal => ({
  id,
  roles: [],
  quotas: { ...DEFAULT_QUOTAS, ...quotas },
});

/** Returns a range over the children of `a` that has reached the first of them. */
function begin(count = 100) {
  const drive = new Drive();
  const keys = drive.fill('a', count);
  drive.call('a', 'stampChildren', ['x']);
  drive.round();
  expect([drive.read(keys[0]!), drive.read(keys.at(-3)!)]).toEqual(['x', '']);
  return { drive, keys };
}

function fillTree(drive: Drive, user?: LoggedPrincipal): void {
  for (const child of drive.fill('a', 40, user))
    for (const grandchild of drive.fill(child, 3, user)) drive.fill(grandchild, 2, user);
}

describe('the selection', () => {
  it.each([
    [{}, 'a/100 a/101 a/102 ab/100'],
    [{ startsWith: 'a/' }, 'a/100 a/101 a/102'],
    [{ startsWith: 'a/', min: 'a/101', max: 'b' }, 'a/101 a/102'],
    [{ max: 'a/101' }, 'a/100 a/101'],
    [{ min: 'b', max: 'a' }, ''],
    [{ index: 'byParent' }, 'a/100 a/101 a/102 ab/100'],
    [{ index: 'byParent', prefix: 'a' }, 'a/100 a/101 a/102'],
    [{ index: 'byParent', startsWith: 'ab' }, 'ab/100'],
    [{ index: 'byParent', min: ['a', 1], max: ['a', 1] }, 'a/101'],
  ])('%j reaches %j', (range, expected) => {
    const drive = new Drive();
    const keys = [...drive.fill('a', 3), ...drive.fill('ab', 1)];
    drive.call('sender', 'stampRange', [range]);
    drive.settle();
    expect(keys.filter((key) => drive.read(key) === 'x').join(' ')).toBe(expected);
  });

  it.each([
    [undefined, 'must be an object'],
    [[], 'must be an object'],
    [{ startWith: 'a' }, 'unknown option startWith'],
    [{ startsWith: '' }, 'key'],
    [{ index: 'byParent', prefix: undefined }, 'prefix'],
    [{ index: 'byParent', prefix: [] }, 'prefix is empty'],
    [{ index: 'byParent', startsWith: '' }, 'startsWith is empty'],
    [{ index: 'byParent', min: '' }, 'min is empty'],
    [{ prefix: 'a' }, 'a prefix needs an index'],
    [{ index: 'read' }, 'has no @index read'],
  ])('refuses %j instead of selecting everything', (range, problem) => {
    expect(() => new Drive().call('a', 'stampRange', [range])).toThrow(problem);
  });

  it('has types, and only works in a command', () => {
    class Sender extends StateMachine {
      run(): void {
        // @ts-expect-error: The first part of the key is a string.
        this.sendEach(Folder, 'folders', { index: 'byParent', prefix: [1] });
        // @ts-expect-error: A query is not an index.
        this.sendEach(Folder, 'folders', { index: 'read' });
        // @ts-expect-error: The argument is a string.
        this.sendEach(Folder, 'folders', {}).stamp(1);
      }
    }
    expect(() => new Sender().run()).toThrow('this.sendEach is only available while a command runs');
  });
});

describe('a range', () => {
  it('reaches each entity once, although they move in both directions or have several keys', () => {
    const { drive, keys } = begin();
    drive.call('a/199', 'place', ['a', [-1]]);
    drive.call('a/198', 'place', ['a', [60, 60.5, 90]]);
    drive.settle();
    expect(drive.countStamps(keys)).toEqual({ x: 100 });
  });

  it('keeps its marks while other ranges pass, and the order of its sender', () => {
    const { drive, keys } = begin();
    drive.call('a', 'stampChildren', ['y']);
    drive.call('b', 'stampRange', [{ index: 'byParent', prefix: 'a' }]);
    drive.settle();
    for (const key of keys) expect(drive.read(key)).toMatch(/^x(xy|yx)$/);
  });

  it('ends although its command creates entities after the cursor', () => {
    const drive = new Drive();
    drive.fill('a', 99);
    drive.call('a', 'copyAll');
    drive.settle();
    expect(drive.keys).toHaveLength(200);
  });

  it('leaves out an entity that is created before its first step', () => {
    const drive = new Drive();
    drive.fill('a', 3);
    drive.call('a', 'removeTree');
    drive.call('new', 'place', ['a', [0]]);
    drive.settle();
    expect(drive.keys).toEqual(['new']);
  });

  it('continues after failures, whose retry skips the entities that were destroyed, replaced or moved', () => {
    const drive = new Drive();
    const keys = drive.fill('a', 50);
    for (const key of keys.slice(0, 4)) drive.call(key, 'setLocked', [true]);
    drive.call('a', 'stampChildren', ['x']);
    drive.settle();
    expect(drive.countStamps(keys)).toEqual({ '': 4, x: 46 });
    expect(drive.list('failed').map(({ key }) => key)).toEqual(keys.slice(0, 4));
    for (const key of keys.slice(0, 4)) drive.call(key, 'setLocked', [false]);
    for (const key of ['a/100', 'a/101']) drive.call(key, 'removeTree');
    drive.call('a/101', 'place', ['a', [1]]);
    drive.call('a/102', 'place', ['b', [1]]);
    drive.resolve('retry', { state: 'failed' });
    expect(keys.slice(0, 4).map((key) => drive.read(key))).toEqual(['', '', '', 'x']);
    expect(drive.keys).not.toContain('a/100');
    expect(drive.list('failed')).toEqual([]);
  });

  it.each(['a retry', 'a command of its user'])('continues with a raised quota after %s', (trigger) => {
    const drive = new Drive();
    const keys = drive.fill('a', 100);
    for (const key of keys.slice(0, 4)) drive.call(key, 'setLocked', [true]);
    drive.call('a', 'stampChildren', ['x'], createUser('ada', { messages: 4 }));
    drive.settle();
    expect(drive.list('waiting')[0]?.error?.message).toContain('raise quotas.messages');
    const ada = createUser('ada');
    drive.currentUsers.set('ada', ada);
    if (trigger === 'a retry') drive.resolve('retry', { state: 'waiting' });
    else drive.call('b', 'setLocked', [false], ada);
    drive.settle();
    expect(drive.countStamps(keys)).toEqual({ '': 4, x: 96 });
  });

  it('shows its progress, pauses with its machine, and can be cancelled', () => {
    const { drive, keys } = begin();
    const before = drive.countStamps(keys);
    const key = '{"index":"byParent","prefix":["a"]}';
    drive.root.append(toEntry({ kind: 'pauses.set', isPaused: true, machine: 'folders' }));
    drive.settle();
    expect(drive.list('running')).toMatchObject([
      { command: 'folders.stamp', args: '"x"', key, reached: before['x'] },
    ]);
    drive.resolve('discard', { state: 'running', key });
    drive.root.append(toEntry({ kind: 'pauses.set', isPaused: false, machine: 'folders' }));
    drive.settle();
    expect(drive.countStamps(keys)).toEqual(before);
  });

  it('fails once if a release changes its index, and a retry reaches exactly the rest', () => {
    const { drive, keys } = begin(400);
    drive.restart(ReversedFolder);
    drive.settle();
    expect(drive.list('failed')).toMatchObject([
      { error: { message: expect.stringContaining('changed the index') } },
    ]);
    drive.call('b', 'stampRange', [{ index: 'byParent', prefix: 'a' }]);
    drive.settle();
    drive.resolve('retry', { state: 'failed' });
    drive.settle();
    expect(drive.countStamps(keys)).toEqual({ xx: 400 });
  });

  it('of an operator leaves its result in snapshots, until 100 more have ended', () => {
    const drive = new Drive();
    drive.fill('a', 3);
    const findProgress = (chain: number) => drive.root.replica.messages.ranges.findProgress(chain);
    const finished = drive.stampAsOperator();
    drive.settle();
    const cancelled = drive.stampAsOperator();
    drive.resolve('discard', { state: 'running' });
    drive.restart(FirstFolder);
    expect(findProgress(finished)).toEqual({ state: 'finished', reached: 3 });
    for (let left = 99; left > 0; left--) drive.stampAsOperator();
    drive.settle();
    expect([finished, cancelled].map(findProgress)).toEqual([undefined, { state: 'cancelled', reached: 0 }]);
  });

  it('takes the same steps after each restore from a snapshot', () => {
    const drives = [new Drive(), new Drive()] as const;
    for (const drive of drives) {
      fillTree(drive);
      for (const parent of ['b', 'c']) drive.fill(parent, 60);
      drive.call('a', 'removeTree', [], createUser('ada'));
      for (const parent of ['b', 'c', 'b']) drive.call(parent, 'stampChildren', ['x']);
    }
    const [{ root: steady }, { root: restored }] = drives;
    for (let round = 0; round < 40; round++) {
      restored.replica.restore(restored.replica.snapshot());
      for (const drive of drives) drive.round();
      expect(restored.replica.stateHash()).toBe(steady.replica.stateHash());
    }
  });
});

describe('an erasure removes a key from the cursor', () => {
  function eraseAtCursor(drive: Drive): void {
    const [key] = /a\/\d+/.exec(drive.readSavedMessages())!;
    drive.erase([key]);
    expect(drive.readSavedMessages()).not.toContain(key);
  }

  it.each([
    [{ startsWith: 'a/' }, 0],
    [{ startsWith: 'a/' }, 1],
    [{ index: 'byParent' }, 0],
  ])('of the paused range %j after %i splits, which still reaches each entity once', (range, splits) => {
    const drive = new Drive();
    const keys = drive.fill('a', 100);
    drive.call('sender', 'stampRange', [range]);
    drive.round();
    drive.root.append(toEntry({ kind: 'pauses.set', isPaused: true, machine: 'folders' }));
    if (splits > 0) drive.split();
    eraseAtCursor(drive);
    drive.root.append(toEntry({ kind: 'pauses.set', isPaused: false, machine: 'folders' }));
    drive.settle();
    expect(drive.countStamps(keys)).toEqual({ '': 1, x: 99 });
  });

  it('of a failed range', () => {
    const { drive, keys } = begin(400);
    drive.restart(ReversedFolder);
    drive.settle();
    eraseAtCursor(drive);
    drive.resolve('retry', { state: 'failed' });
    drive.settle();
    expect(drive.countStamps(keys)).toEqual({ '': 1, x: 399 });
  });
});

describe('a cascade', () => {
  it('deletes more children than one command may change, in testMachine', () => {
    const folders = testMachine(entities(Folder), { name: 'folders' });
    for (let at = 0; at < 250; at++) folders.get(`card ${at}`).place('board', [at]);
    folders.get('attachment').place('card 150', [0]);
    folders.get('board').removeTree();
    expect(folders.byParent({ limit: 1 }).items).toEqual([]);
  });

  it('runs depth first, so that few messages are pending', () => {
    const drive = new Drive();
    fillTree(drive);
    drive.call('a', 'removeTree');
    drive.settle();
    expect(drive.keys).toEqual([]);
    expect(drive.maxPending).toBeLessThan(25);
  });

  it('ends for a user at its quota, although its deepest range is queued after an earlier one', () => {
    const drive = new Drive();
    const ada = createUser('ada', { messages: 4 });
    const children = drive.fill('a', 3);
    for (const child of children) drive.fill(child, 2);
    drive.call('a', 'removeTree', [], ada);
    for (const child of children) drive.call(child, 'stampChildren', ['x'], ada);
    drive.settle();
    expect([drive.keys, drive.list('waiting')]).toEqual([[], []]);
  });

  it('ends although its user is at the quota of messages in both parts', () => {
    const drive = new Drive();
    for (const child of drive.fill('a', 6))
      for (const grandchild of drive.fill(child, 3)) drive.fill(grandchild, 2);
    drive.split();
    drive.call('a', 'removeTree', [], createUser('ada', { messages: 2 }));
    drive.settle();
    expect(drive.keys).toEqual([]);
  });

  it.each([0, 2])('ends for a user above its quotas, after %i splits', (splits) => {
    const drive = new Drive();
    fillTree(drive, createUser('ada'));
    for (let left = splits; left > 0; left--) drive.split();
    drive.call('a', 'removeTree', [], createUser('ada', { entities: 10, storedBytes: 100, messages: 8 }));
    drive.settle();
    expect([drive.keys, drive.list('failed'), drive.list('waiting')]).toEqual([[], [], []]);
  });
});

describe('a hostile user', () => {
  it('cannot multiply ranges beyond its quota, nor starve the range of another user', () => {
    const drive = new Drive();
    const keys = drive.fill('a', 400);
    drive.call('m', 'multiply', [], createUser('mallory', { messages: 10 }));
    drive.call('a', 'stampChildren', ['x'], createUser('ada'));
    for (let round = 0; round < 200; round++) drive.round();
    expect(drive.countStamps(keys)).toEqual({ x: 400 });
    expect(drive.maxPending).toBeLessThan(300);
  });

  it('cannot exceed the reserve for cascades with hundreds of levels', () => {
    const drive = new Drive();
    for (let level = 1; level <= 400; level++) {
      drive.call(`${level}`, 'place', [`${level - 1}`, [0]]);
      drive.call(`leaf ${level}`, 'place', [`${level - 1}`, [1]]);
    }
    drive.call('0', 'removeTree', [], createUser('mallory', { messages: 10 }));
    drive.settle();
    expect(drive.maxPending).toBeLessThan(320);
  });

  it('leaves no more dead letters than its quota, and only briefly blocks a shared sender', () => {
    const drive = new Drive();
    const keys = drive.fill('a', 50);
    for (const key of keys) drive.call(key, 'setLocked', [true]);
    drive.call('a', 'stampChildren', ['m'], createUser('mallory', { messages: 10 }));
    drive.settle();
    expect(drive.list('failed')).toHaveLength(10);
    expect(drive.list('waiting')[0]?.error?.message).toContain('fill the quota of its user');
    for (const key of keys) drive.call(key, 'setLocked', [false]);
    drive.call('a', 'stampChildren', ['x'], createUser('ada'));
    drive.root.clockMs += 30_000;
    drive.settle();
    expect(drive.countStamps(keys)).toEqual({ x: 50 });
  });
});

describe('in a split group', () => {
  it('a range continues in each new part, and later ranges reach all parts', () => {
    const { drive, keys } = begin(200);
    drive.split();
    drive.round();
    drive.split();
    drive.call('a', 'stampChildren', ['y']);
    drive.settle();
    expect(drive.countStamps(keys)).toEqual({ xy: 200 });
  });

  it.each([FirstFolder, PartitionedFolder])(
    'a sender in any part reaches each entity once: $name',
    (type) => {
      const drive = new Drive(type);
      const tenants = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];
      const keys = tenants.flatMap((tenant) => drive.fill(tenant, 4));
      drive.split();
      drive.split();
      for (const sender of tenants)
        for (const tenant of tenants) {
          drive.call(sender, 'stampRange', [{ index: 'byParent', prefix: tenant }]);
          drive.call(sender, 'stampRange', [{ startsWith: `${tenant}/` }]);
        }
      drive.settle();
      expect(drive.countStamps(keys)).toEqual({ ['x'.repeat(16)]: 32 });
    },
  );

  it('a repeated command still names the slots of its range after a restart', () => {
    const drive = new Drive();
    drive.split();
    const { root } = drive;
    const calls = [createCall('stampChildren', [STAYS, 'x'], machineId('folders'))];
    const proposal = { kind: 'command', origin: root.getOrigin(root.open()), calls } as const;
    root.append(proposal);
    root.replica.restore(root.replica.snapshot());
    const { replies } = root.replica.sessions.get(proposal.origin.session)!;
    expect(replies.get(proposal.origin.sequence)!.outcome).toMatchObject({ rangeSlots: ALL_SLOTS });
  });

  it('a cascade waits for a part that is down, instead of filling the queue to it', () => {
    const drive = new Drive();
    drive.root.append({ kind: 'configure', onlyFirst: false, limits: { messages: 40 } });
    drive.fill('a', 200);
    drive.call('a', 'removeTree');
    drive.split();
    for (let round = 0; round < 20; round++) drive.root.append({ kind: 'advance-time' });
    expect(drive.root.replica.get(Split).getOutgoing().count).toBeLessThan(40);
    drive.settle();
    expect(drive.keys).toEqual([]);
  });
});
