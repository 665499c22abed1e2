import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import {
  encodeProposal,
  type MachineHash,
  machineId,
  MASTER_MACHINE,
  type Proposal,
  type SessionId,
  encodeTimestampedProposal,
} from '../../../src/toolkit/protocol/index.js';
import { type Applied, Comparisons, type Replica } from '../../../src/toolkit/state-machine/index.js';
import { call, jsonCodec } from './fixtures.js';
import { Ledger, Shelf } from './ledger.js';

/** Replicas of one group that apply the same log. */
class Group {
  readonly replicas: ReadonlyMap<string, Replica>;
  readonly ledgers = new Map<string, Ledger>();
  index = 0;

  constructor(readonly nodes: readonly string[]) {
    this.replicas = new Map(nodes.map((node) => [node, this.#start(node)]));
    this.apply({ kind: 'open-session', timeoutMs: 5_000 });
  }

  #start(node: string): Replica {
    const replica = new ActiveReplica(jsonCodec);
    const ledger = new Ledger();
    this.ledgers.set(node, ledger);
    replica.register('ledger', ledger);
    replica.register('shelf', new Shelf());
    return replica;
  }

  apply(proposal: Proposal, to: Iterable<Replica> = this.replicas.values()): readonly Applied[] {
    this.index += 1;
    const data = encodeTimestampedProposal(1_000 + this.index, encodeProposal(proposal));
    return [...to].map((replica) => replica.apply({ index: this.index, term: 1, data }));
  }

  pay(sequence: number): void {
    const origin = { session: 1 as SessionId, sequence, acknowledged: 0 };
    this.apply({ kind: 'command', origin, calls: [call('ledger', 'pay', 'ann', 5)] });
  }

  corrupt(node: string, total = 1n): void {
    const ledger = this.ledgers.get(node);
    if (ledger) ledger.total += total;
  }

  /** @returns The index of the check. */
  check(nodes = this.nodes, learners: readonly string[] = []): number {
    this.apply({ kind: 'state-check', nodes, learners });
    return this.index;
  }

  takeHashes(node: string, index: number): readonly MachineHash[] {
    return this.replicas.get(node)!.checks.takeView(index)!.hashesNow();
  }

  /** Logs the hashes of `node` at `index`. Returns the new differences, as each replica would find them. */
  report(node: string, index: number, hashes = this.takeHashes(node, index), digest = 0) {
    const proposal = { kind: 'state-hashes', node, index, digest, hashes } as const;
    const found = Array.from(this.replicas.values(), ({ checks }) =>
      new Comparisons(checks.comparisons.encode())
        .apply(this.index + 1, proposal)
        .flatMap((finding) => (finding.kind === 'difference' ? finding.difference : [])),
    );
    this.apply(proposal);
    return found;
  }
}

describe('replicas compare their states through the log', () => {
  it('an entry requests a check from all nodes; its view shows that entry and is taken once', () => {
    const group = new Group(['a', 'b', 'c']);
    group.pay(1);
    const before = group.replicas.get('a')!;
    const applied = group.apply({ kind: 'state-check', nodes: group.nodes, learners: [] });
    const { index } = group;
    const effects = [{ kind: 'state-check-due', index, nodes: ['a', 'b', 'c'] }];
    for (const { effects: due, outcome } of applied) {
      expect(due).toEqual(effects);
      expect(outcome.kind).toBe('value');
    }
    group.pay(2);
    expect(before.checks.takeView(index + 1)).toBeUndefined();
    expect(before.checks.takeView(index)?.index).toBe(index);
    expect(before.checks.takeView(index)).toBeUndefined();
  });

  it('equal states report nothing, in whatever order hashes arrive', () => {
    const group = new Group(['a', 'b', 'c']);
    group.pay(1);
    const index = group.check();
    group.pay(2);
    for (const node of ['c', 'a', 'b']) expect(group.report(node, index)).toEqual([[], [], []]);
  });

  it('all replicas name the machine, the index and the minority', () => {
    const group = new Group(['a', 'b', 'c']);
    group.pay(1);
    group.corrupt('b');
    const index = group.check();
    group.pay(2);
    expect(group.report('a', index)).toEqual([[], [], []]);
    expect(group.report('c', index)).toEqual([[], [], []]);
    const found = group.report('b', index);
    expect(found[0]).toMatchObject([
      {
        index,
        machine: machineId('ledger'),
        minority: ['b'],
        nodes: [{ node: 'a' }, { node: 'b' }, { node: 'c' }],
      },
    ]);
    const [one, two, three] = found[0]?.[0]?.nodes.map(({ hash }) => hash) ?? [];
    expect(three).toBe(one);
    expect(two).not.toBe(one);
    expect(found).toEqual([found[0], found[0], found[0]]);
  });

  it('a tie has no minority until the third node reports', () => {
    const group = new Group(['a', 'b', 'c']);
    group.corrupt('b');
    const index = group.check();
    group.report('b', index);
    const tie = group.report('a', index);
    for (const found of tie) expect(found).toMatchObject([{ machine: machineId('ledger'), minority: [] }]);
    const broken = group.report('c', index);
    for (const found of broken)
      expect(found).toMatchObject([{ machine: machineId('ledger'), minority: ['b'] }]);
    const pair = new Group(['a', 'b']);
    pair.corrupt('a');
    const at = pair.check();
    pair.report('a', at);
    expect(pair.report('b', at)[0]).toMatchObject([{ minority: [] }]);
  });

  it('three different states have no majority', () => {
    const group = new Group(['a', 'b', 'c']);
    group.corrupt('a', 1n);
    group.corrupt('b', 2n);
    const index = group.check();
    const all = ['a', 'b', 'c'].map((node) => group.report(node, index)[0]);
    expect(all).toMatchObject([[], [{ minority: [] }], []]);
  });

  it('a snapshot keeps a dispute', () => {
    const group = new Group(['a', 'b', 'c']);
    group.corrupt('b');
    const index = group.check();
    for (const node of ['a', 'b']) group.report(node, index);
    const restored = new ActiveReplica(jsonCodec);
    restored.register('ledger', new Ledger());
    restored.register('shelf', new Shelf());
    restored.restore(group.replicas.get('a')!.snapshot());
    expect(restored.checks.comparisons.dispute).toMatchObject({ index });
  });

  it('only its own comparison decides a dispute, however many follow', () => {
    const group = new Group(['a', 'b', 'c']);
    group.corrupt('a');
    const index = group.check();
    const late = group.takeHashes('c', index);
    for (const node of ['a', 'b']) group.report(node, index);
    group.corrupt('c');
    for (let more = 0; more < 20; more++) {
      const later = group.check();
      for (const node of group.nodes) expect(group.report(node, later)[0]).toEqual([]);
    }
    expect(group.report('c', index, late).flat()[0]).toMatchObject({ index, minority: ['a'] });
  });

  it('a majority whose calls have differed rejects no node', () => {
    const group = new Group(['a', 'b', 'c']);
    group.corrupt('a');
    const index = group.check();
    for (const node of ['b', 'c']) group.report(node, index);
    expect(group.report('a', index, undefined, 1)[0]).toEqual([]);
  });

  it('learners have no vote', () => {
    const group = new Group(['a', 'b', 'c', 'd', 'e']);
    for (const node of ['a', 'd', 'e']) group.corrupt(node);
    const index = group.check(group.nodes, ['d', 'e']);
    for (const node of ['a', 'd', 'e', 'b']) group.report(node, index);
    expect(group.report('c', index)[0]).toMatchObject([{ minority: ['a', 'd', 'e'] }]);
  });

  it('a majority counts all requested nodes', () => {
    const group = new Group(['a', 'b', 'c', 'd', 'e']);
    for (const node of ['d', 'e']) group.corrupt(node);
    const index = group.check();
    expect(group.report('d', index)[0]).toEqual([]);
    expect(group.report('e', index)[0]).toEqual([]);
    expect(group.report('a', index)[0]).toMatchObject([{ minority: [] }]);
    expect(group.report('b', index)[0]).toEqual([]);
    expect(group.report('c', index)[0]).toMatchObject([{ minority: ['d', 'e'] }]);
  });

  it('state outside of machines is compared as well', () => {
    const group = new Group(['a', 'b', 'c']);
    const corrupted = group.replicas.get('a')!.sessions.get(1 as SessionId)!;
    corrupted.acknowledged = 7;
    const index = group.check();
    for (const node of ['c', 'b']) group.report(node, index);
    expect(group.report('a', index)[0]).toMatchObject([{ machine: MASTER_MACHINE, index, minority: ['a'] }]);
  });

  it('a machine missing on one node is compared among the others', () => {
    const group = new Group(['a', 'b', 'c']);
    const index = group.check();
    const hashes = group.replicas.get('a')!.checks.takeView(index)!.hashesNow();
    const known = hashes.filter(({ machine }) => machine !== machineId('shelf'));
    const unknown = [...hashes, { machine: machineId('new'), hash: 'x' }];
    const report = (node: string, reported: typeof hashes) => group.report(node, index, reported)[0];
    expect(report('a', known)).toEqual([]);
    expect(report('b', unknown)).toEqual([]);
    expect(report('c', [...hashes, { machine: machineId('new'), hash: 'y' }])).toMatchObject([
      { machine: machineId('new'), minority: [], nodes: [{ node: 'b' }, { node: 'c' }] },
    ]);
  });

  it('unknown nodes, repeated reports and old checks are ignored', () => {
    const group = new Group(['a', 'b', 'c']);
    const index = group.check();
    for (const node of ['a', 'b', 'c']) group.report(node, index);
    const hashes = [{ machine: machineId('ledger'), hash: 'other' }];
    const reportOther = (node: string, at: number) => group.report(node, at, hashes)[0];
    expect(reportOther('x', index)).toEqual([]);
    expect(reportOther('a', index)).toEqual([]);
    expect(reportOther('a', index + 1)).toEqual([]);
    const old = group.check();
    group.report('a', old);
    for (let more = 0; more < 16; more++) group.check();
    expect(reportOther('b', old)).toEqual([]);
  });

  it('a state that cannot be encoded is not compared and stops nothing', () => {
    const group = new Group(['a', 'b', 'c']);
    Object.assign(group.ledgers.get('a')!, { note: () => 1 });
    const [corrupted, intact] = group.apply({ kind: 'state-check', nodes: group.nodes, learners: [] });
    expect(corrupted).toEqual(intact);
    expect(group.replicas.get('a')!.checks.takeView(group.index)).toBeUndefined();
    group.pay(1);
  });
});
