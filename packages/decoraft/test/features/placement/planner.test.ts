import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { scaled } from '../../../../../test/support/seeds.js';
import {
  chooseVoters,
  type GroupPlacement,
  isMoving,
  MAX_JOINING,
  plan,
  type PlannedNode,
  reassign,
} from '../../../src/features/placement/index.js';

const RUNS = 100;

const createNode = (id: string, more: Partial<PlannedNode> = {}): PlannedNode => ({
  id,
  zone: '',
  state: 'up',
  isDraining: false,
  ...more,
});
const createGroup = (name: string, nodes: readonly string[] = []): GroupPlacement => ({
  name,
  revision: 0,
  nodes,
  joining: [],
  leaving: [],
});
const createGroups = (count: number) => Array.from({ length: count }, (_, at) => createGroup(`g${at}`));
const createNodes = (ids: string) => ids.split('').map((id) => createNode(id));
const getSpread = (counts: readonly number[]): number => Math.max(...counts) - Math.min(...counts);

/** Applies plans until there is none. Each round ends only the oldest two moves. */
function converge(nodes: readonly PlannedNode[], start: readonly GroupPlacement[], replicas = 3) {
  let [groups, moves] = [start, 0];
  for (let round = 0; round < 1_000; round++) {
    const assignments = plan({ nodes, groups, replicas });
    if (assignments.length === 0 && !groups.some(isMoving)) return { groups, moves };
    const ending = groups.filter(isMoving).slice(0, 2);
    groups = groups.map((group) => {
      const [assigned, ...others] = assignments.filter(({ name }) => name === group.name);
      if (!assigned) return ending.includes(group) ? { ...group, joining: [], leaving: [] } : group;
      const added = group.nodes.length === 0 ? [] : assigned.nodes.filter((id) => !group.nodes.includes(id));
      const removed = group.nodes.filter((id) => !assigned.nodes.includes(id));
      const isOpen = (id: string) =>
        nodes.some((node) => node.id === id && node.state === 'up' && !node.isDraining);
      const isValid = others.length === 0 && added.length <= 1 && removed.length <= 1 && added.every(isOpen);
      if (!isValid || new Set(assigned.nodes).size < assigned.nodes.length)
        throw new Error(`${group.nodes.join()} becomes ${assigned.nodes.join()}`);
      moves += added.length;
      return reassign(group, assigned.nodes);
    });
    const joining = nodes.map(({ id }) => groups.filter((group) => group.joining.includes(id)).length);
    if (Math.max(...joining) > MAX_JOINING) throw new Error(`nodes receive ${joining.join()} groups at once`);
  }
  throw new Error('the moves do not end');
}

const IDS = 'abcdefgh'.split('');
const anyGroups = fc
  .array(fc.shuffledSubarray(IDS, { minLength: 3, maxLength: 3 }), { maxLength: 40, size: 'max' })
  .map((all) => all.map((nodes, at) => createGroup(`g${at}`, nodes)));
const anyNodes = fc.tuple(
  ...IDS.map((id) =>
    fc.record({
      id: fc.constant(id),
      zone: fc.constantFrom('', 'x', 'y', 'z'),
      state: fc.constantFrom('up', 'up', 'up', 'up', 'down', 'dead'),
      isDraining: fc.constantFrom(false, false, false, true),
    }),
  ),
);

describe('the planner', () => {
  it.each([
    ['bcd', 'bcd'],
    ['bc', 'bca'],
  ])('places a new group on a draining node only if it would lack a replica: %s', (others, expected) => {
    const nodes = [createNode('a', { isDraining: true }), ...createNodes(others)];
    const [assignment] = plan({ nodes, groups: createGroups(1), replicas: 3 });
    expect(assignment?.nodes.join('')).toBe(expected);
  });

  it(
    'ends from any state, one node of a group at a time, and only fills nodes that are up',
    { tags: 'sampled' },
    async () => {
      await fc.assert(
        fc.property(anyNodes, anyGroups, fc.constantFrom(3, 5), (nodes, groups, replicas) => {
          converge(nodes, [...groups, createGroup('new')], replicas);
        }),
        { numRuns: scaled(RUNS) },
      );
    },
  );

  it('leaves replicas and leaders of healthy nodes within one of each other', async () => {
    await fc.assert(
      fc.property(anyGroups, (start) => {
        const { groups } = converge(createNodes(IDS.join('')), start);
        expect(
          getSpread(IDS.map((id) => groups.filter(({ nodes }) => nodes.includes(id)).length)),
        ).toBeLessThan(2);
        expect(getSpread(IDS.map((id) => groups.filter(({ nodes }) => nodes[0] === id).length))).toBeLessThan(
          2,
        );
      }),
      { numRuns: scaled(RUNS) },
    );
  });

  it('empties dead and draining nodes, except for groups without a majority', async () => {
    await fc.assert(
      fc.property(anyNodes, anyGroups, (nodes, start) => {
        const find = (id: string) => nodes.find((node) => node.id === id)!;
        fc.pre(nodes.filter(({ isDraining, state }) => state === 'up' && !isDraining).length >= 3);
        for (const [at, { nodes: after }] of converge(nodes, start).groups.entries()) {
          const before = start[at]?.nodes ?? [];
          const hasMajority = before.filter((id) => find(id).state === 'up').length >= 2;
          const unusable = after.filter((id) => find(id).state === 'dead' || find(id).isDraining);
          expect(hasMajority ? unusable : after.toSorted()).toEqual(hasMajority ? [] : before.toSorted());
        }
      }),
      { numRuns: scaled(RUNS) },
    );
  });

  it(
    'puts the replicas of a group into different zones, also if that fills a node',
    { tags: 'sampled' },
    async () => {
      const nodes = IDS.map((id, at) => createNode(id, { zone: 'xxxxxyyz'.charAt(at) }));
      await fc.assert(
        fc.property(anyGroups, (start) => {
          for (const group of converge(nodes, [...start, createGroup('new')]).groups)
            expect(group.nodes.map((id) => 'xxxxxyyz'.charAt(IDS.indexOf(id))).toSorted()).toEqual([
              'x',
              'y',
              'z',
            ]);
        }),
        { numRuns: scaled(RUNS) },
      );
    },
  );

  it('moves nothing while a node restarts, and only the share of new nodes', () => {
    const { groups, moves } = converge(createNodes('abcde'), createGroups(100));
    expect(moves).toBe(0);
    const restarting = [...createNodes('abcd'), createNode('e', { state: 'down' })];
    expect(plan({ nodes: restarting, groups, replicas: 3 })).toEqual([]);
    expect(converge(createNodes('abcdef'), groups).moves).toBe(50);
  });

  it('cancels the move from a draining node if its only receiver dies', () => {
    const group = reassign(createGroup('g', ['a', 'b', 'c']), ['a', 'b', 'd']);
    const nodes = [
      ...createNodes('ab'),
      createNode('c', { isDraining: true }),
      createNode('d', { state: 'dead' }),
    ];
    expect(plan({ nodes, groups: [group], replicas: 3 })).toEqual([
      { name: 'g', revision: 1, nodes: ['a', 'b', 'c'] },
    ]);
  });

  it('chooses another node if the receiver of a move dies', () => {
    const group = reassign(createGroup('g', ['a', 'b', 'c']), ['a', 'b', 'd']);
    const nodes = [...createNodes('abc'), createNode('d', { state: 'dead' })];
    expect(plan({ nodes, groups: [group], replicas: 3 })).toEqual([
      { name: 'g', revision: 1, nodes: ['a', 'b', 'c'] },
    ]);
  });
});

/** The first letter of an ID names the host. */
const onHosts = (ids: string, more: Partial<PlannedNode> = {}) =>
  ids.split(' ').map((id) => createNode(id, { zone: id.charAt(0), ...more }));
const listHosts = (ids: readonly string[]): string =>
  ids
    .map((id) => id.charAt(0))
    .toSorted()
    .join('');

describe('with several nodes on a host, the planner', () => {
  it.each([
    ['a fourth host', 'b1 b2 c1 c2 d1', /^bcd$/],
    ['both remaining hosts', 'b1 b2 b3 c1', /^bbc$/],
  ])('replaces a dead host on %s, and spreads the groups when it returns', (_, ids, expected) => {
    const all = onHosts(`a1 a2 ${ids}`);
    const placed = converge(all, createGroups(4)).groups;
    const { groups } = converge([...onHosts('a1 a2', { state: 'dead' }), ...onHosts(ids)], placed);
    for (const { nodes } of groups) expect(listHosts(nodes)).toMatch(expected);
    for (const { nodes } of converge(all, groups).groups) expect(new Set(listHosts(nodes)).size).toBe(3);
  });

  it('lets each host lead its share of the groups', () => {
    const { groups } = converge(onHosts('a1 a2 a3 b1 b2 b3 c1 c2 c3'), createGroups(3));
    expect(listHosts(groups.map(({ nodes }) => nodes[0]!))).toBe('abc');
  });

  it('moves no replica to a node whose zone is still unknown', () => {
    const groups = [0, 1].map((at) => createGroup(`g${at}`, ['a1', 'b1', 'c1']));
    const nodes = [...onHosts('a1 b1 c1'), ...onHosts('c2', { zone: '' })];
    expect(converge(nodes, groups).moves).toBe(0);
    expect(converge(onHosts('a1 b1 c1 c2'), groups).moves).toBe(1);
  });
});

describe('the voters of main', () => {
  it.each([
    ['a1 a2 b1 b2 c1 c2', /^(?!.*(.)\1\1).{5}$/],
    ['a1 a2 a3 a4 b1 b2 b3 b4 c1 c2 c3 c4', /^(?!.*(.)\1\1).{5}$/],
    ['a1 a2 a3 a4 b1 c1', /^abc$/],
  ])('survive any host of %s', (ids, expected) => {
    expect(listHosts(chooseVoters(onHosts(ids), ids.split(' ')))).toMatch(expected);
  });

  it.each([
    ['down under a new leader', { zone: '', state: 'down' }],
    ['of an earlier version', { zone: '' }],
  ] as const)('stay while two of them are %s, whose host could get a third', (_, unknown) => {
    const nodes = [...onHosts('a1 a2', unknown), ...onHosts('a3 b1 b2 c1')];
    const voters = ['b1', 'a1', 'a2', 'b2', 'c1'];
    expect(chooseVoters(nodes, voters)).toEqual(voters);
  });

  it('are three if five would put the majority into one zone', () => {
    const inZones = (zones: string) =>
      IDS.slice(0, 5).map((id, at) => createNode(id, { zone: zones.charAt(at) }));
    expect(chooseVoters(inZones('xxxyz'), ['a', 'b', 'c'])).toEqual(['a', 'd', 'e']);
    expect(chooseVoters(inZones('xxyyz'), ['a', 'b', 'c'])).toHaveLength(5);
  });

  it('include a draining learner if only two other nodes remain', () => {
    const nodes = [createNode('a', { isDraining: true }), createNode('b'), createNode('c')];
    expect(chooseVoters(nodes, ['b', 'c'])).toEqual(['b', 'c', 'a']);
    expect(chooseVoters([...nodes, createNode('d')], ['b', 'c'])).toEqual(['b', 'c', 'd']);
  });

  it('are three or five, usable if possible, and stay once they are chosen', async () => {
    await fc.assert(
      fc.property(anyNodes, fc.shuffledSubarray(IDS, { minLength: 3 }), (nodes, before) => {
        const voters = chooseVoters(nodes, before);
        const open = nodes.filter(({ isDraining, state }) => state === 'up' && !isDraining);
        const unusable = nodes.filter(
          ({ id, isDraining, state }) => voters.includes(id) && (state === 'dead' || isDraining),
        );
        expect(open.length >= 5 && nodes.every(({ zone }) => zone === '') ? [5] : [3, 5]).toContain(
          voters.length,
        );
        expect(open.length >= 3 ? unusable : []).toEqual([]);
        expect(chooseVoters(nodes, voters.toReversed()).toSorted()).toEqual(voters.toSorted());
      }),
      { numRuns: scaled(RUNS) },
    );
  });
});

it('a restored group receives new nodes in place of those of the old cluster', () => {
  const groups = [createGroup('orders', ['a', 'b', 'c'])];
  expect(plan({ nodes: createNodes('ax'), groups, replicas: 3 })).toMatchObject([{ nodes: ['a', 'x', 'c'] }]);
});
