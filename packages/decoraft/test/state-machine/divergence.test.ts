import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../test/support/active-replica.js';
import {
  encodeProposal,
  machineId,
  type Proposal,
  type SessionId,
  encodeTimestampedProposal,
} from '../../src/protocol/index.js';
import { type Applied, type DivergenceFound, type Replica } from '../../src/state-machine/index.js';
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
  check(): number {
    this.apply({ kind: 'state-check', nodes: this.nodes });
    return this.index;
  }

  /** Logs the hashes of `node` at `index`. Returns the divergences that each replica reports. */
  report(node: string, index: number): readonly (readonly DivergenceFound[])[] {
    const hashes = this.replicas.get(node)?.checks.takeView(index)?.hashesNow() ?? [];
    return this.apply({ kind: 'state-hashes', node, index, hashes }).map(({ effects = [] }) =>
      effects.filter(({ kind }) => kind === 'diverged').map((effect) => effect as DivergenceFound),
    );
  }
}

describe('replicas compare their states through the log', () => {
  it('an entry requests a check from all nodes; its view shows that entry and is taken once', () => {
    const group = new Group(['a', 'b', 'c']);
    group.pay(1);
    const before = group.replicas.get('a')!;
    const applied = group.apply({ kind: 'state-check', nodes: group.nodes });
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
        kind: 'diverged',
        index,
        machine: 'ledger',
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
    for (const found of tie) expect(found).toMatchObject([{ machine: 'ledger', minority: [] }]);
    const broken = group.report('c', index);
    for (const found of broken) expect(found).toMatchObject([{ machine: 'ledger', minority: ['b'] }]);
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

  it('a replica restored during a check reports nothing rather than something wrong', () => {
    const group = new Group(['a', 'b', 'c', 'd', 'e']);
    for (const node of ['d', 'e']) group.corrupt(node);
    const index = group.check();
    for (const node of ['a', 'b']) group.report(node, index);
    const late = group.replicas.get('c')!;
    const hashes = late.checks.takeView(index)!.hashesNow();
    const restored = new ActiveReplica(jsonCodec);
    restored.register('ledger', new Ledger());
    restored.register('shelf', new Shelf());
    restored.restore(group.replicas.get('a')!.snapshot());
    const [result] = group.apply({ kind: 'state-hashes', node: 'c', index, hashes }, [restored]);
    expect(result?.effects).toBeUndefined();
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
    expect(group.report('a', index)[0]).toMatchObject([{ machine: '*', index, minority: ['a'] }]);
  });

  it('a machine missing on one node is compared among the others', () => {
    const group = new Group(['a', 'b', 'c']);
    const index = group.check();
    const hashes = group.replicas.get('a')!.checks.takeView(index)!.hashesNow();
    const known = hashes.filter(({ machine }) => machine !== machineId('shelf'));
    const unknown = [...hashes, { machine: machineId('new'), hash: 'x' }];
    const report = (node: string, reported: typeof hashes) =>
      group.apply({ kind: 'state-hashes', node, index, hashes: reported })[0]?.effects;
    expect(report('a', known)).toBeUndefined();
    expect(report('b', unknown)).toBeUndefined();
    expect(report('c', [...hashes, { machine: machineId('new'), hash: 'y' }])).toMatchObject([
      { machine: `#${machineId('new')}`, minority: [], nodes: [{ node: 'b' }, { node: 'c' }] },
    ]);
  });

  it('unknown nodes, repeated reports and old checks are ignored', () => {
    const group = new Group(['a', 'b', 'c']);
    const index = group.check();
    for (const node of ['a', 'b', 'c']) group.report(node, index);
    const hashes = [{ machine: machineId('ledger'), hash: 'other' }];
    const reportOther = (node: string, at: number) =>
      group.apply({ kind: 'state-hashes', node, index: at, hashes })[0]?.effects;
    expect(reportOther('x', index)).toBeUndefined();
    expect(reportOther('a', index)).toBeUndefined();
    expect(reportOther('a', index + 1)).toBeUndefined();
    const old = group.check();
    group.report('a', old);
    for (let more = 0; more < 16; more++) group.check();
    expect(reportOther('b', old)).toBeUndefined();
  });

  it('a state that cannot be encoded is not compared and stops nothing', () => {
    const group = new Group(['a', 'b', 'c']);
    Object.assign(group.ledgers.get('a')!, { note: () => 1 });
    const [corrupted, intact] = group.apply({ kind: 'state-check', nodes: group.nodes });
    expect(corrupted).toEqual(intact);
    expect(group.replicas.get('a')!.checks.takeView(group.index)).toBeUndefined();
    group.pay(1);
  });
});
