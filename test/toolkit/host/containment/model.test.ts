/**
 * Explores all orders of events for one call on three nodes. The rules of `docs/contributing/containment.md` are safe
 * if no order lets the call both finish and get a committed verdict.
 *
 * The model takes Raft's guarantees for granted, and otherwise allows more than the product does. Any run may finish or
 * have a fault. A promise that was sent may arrive anywhere at any time. A node may have read any prefix of the
 * committed log, and a deposed leader may act for as long as it likes. `decoraft group skip` is left out: it breaks the rules.
 */
import { describe, expect, it } from 'vitest';

/** Each weakens one rule. */
const FLAWS = [
  'the new leader decides alone',
  'only the leader that has appended the call must promise',
  'only the previous leader must promise',
  'followers apply at the commit',
  'a leader runs before its first commit',
  'a leader runs after it has appended a verdict',
  'a leader promises for its current term',
  'a withdrawn promise returns after a crash',
  'a restarted node promises without a record',
  'a leader announces an index between a call and its verdict',
] as const;
type Flaw = (typeof FLAWS)[number];

/** The log from the call on. `12v3` is the call in term 1, an entry and a verdict of term 2, and an entry of term 3. */
type Log = string;
/** A set of terms, as sorted digits. */
type Terms = string;

interface Node {
  /** The term in which the process acts as the leader; 0 for none. */
  readonly leads: number;
  /** The terms that the process has led. */
  readonly led: Terms;
  readonly hasFinished: boolean;
  /** The record of this process on the disk. */
  readonly stored: Terms;
  /** The records of earlier processes. */
  readonly recovered: Terms;
}

interface State {
  readonly nodes: readonly Node[];
  /** The log of the leader of each term, from term 1 on. */
  readonly logs: readonly Log[];
  readonly committed: Log;
  /** The promises that nodes have sent. */
  readonly promised: Terms;
  /** The call is settled for a node that has read this many entries. */
  readonly settledLength: number;
  /** Whether the call has ever finished, so that a client may have its result. */
  readonly isAcknowledged: boolean;
}

/** An event of one node, with its changes to that node and to the rest of the state. */
type Event = readonly [name: string, own: Partial<Node>, shared?: Partial<State>];

const STARTED: Node = { leads: 0, led: '', hasFinished: false, stored: '', recovered: '' };
const FIRST: State = {
  nodes: [{ ...STARTED, leads: 1, led: '1' }, STARTED, STARTED],
  logs: ['1'],
  committed: '',
  promised: '',
  settledLength: Infinity,
  isAcknowledged: false,
};

const unite = (...sets: Terms[]): Terms => [...new Set(sets.join(''))].toSorted().join('');
const listPrefixes = (log: Log): Log[] => Array.from(log, (_, at) => log.slice(0, at + 1));
const getTerms = (log: Log): Terms => log.replaceAll('v', '');
const getLastTerm = (log: Log): number => Number(getTerms(log).at(-1));
const hasVerdict = (log: Log): boolean => log.includes('v');

function* listRaftEvents(
  { committed, logs }: State,
  { leads, led }: Node,
  maxTerm: number,
): Generator<Event> {
  const term = logs.length + 1;
  // A new leader has all committed entries, and any further ones of an earlier leader (§5.4.3).
  for (const log of term <= maxTerm ? new Set(logs.flatMap(listPrefixes)) : [])
    if (log.startsWith(committed))
      yield [
        `leads with ${log}${term}`,
        { leads: term, led: `${led}${term}` },
        { logs: [...logs, `${log}${term}`] },
      ];
  if (leads === 0) return;
  yield ['steps down', { leads: 0 }];
  // A leader only commits an entry of its term (§5.4.2). A deposed one may still learn of such a commit.
  for (const log of listPrefixes(logs[leads - 1]!)) {
    const isInLaterLogs = logs.slice(leads).every((later) => later.startsWith(log));
    if (log.length > committed.length && getLastTerm(log) === leads && isInLaterLogs)
      yield [`commits ${log}`, {}, { committed: log }];
  }
}

function* listNodeEvents(state: State, node: Node, flaw: Flaw | undefined): Generator<Event> {
  const { hasFinished, leads, led, recovered, stored } = node;
  const kept = flaw === 'a restarted node promises without a record' ? led : stored;
  yield ['crashes', { ...STARTED, recovered: unite(recovered, kept) }];
  yield ['loses its disk', STARTED];
  // After a fault, from the watchdog during a run, or when the node closes.
  if (!hasFinished) yield ['stores a record', { stored: led }];

  const ended = flaw === 'a leader promises for its current term' ? led : led.replace(String(leads), '');
  yield ['promises', {}, { promised: unite(state.promised, recovered, hasFinished ? '' : ended) }];

  const neededLength = flaw === 'followers apply at the commit' ? 1 : state.settledLength;
  // Such a run neither withdraws a record, nor keeps the node from promising.
  if (listPrefixes(state.committed).some((read) => read.length >= neededLength && !hasVerdict(read)))
    yield ['finishes the settled call', {}, { isAcknowledged: true }];
}

function* listLeaderEvents(state: State, node: Node, flaw: Flaw | undefined): Generator<Event> {
  const { committed, logs, promised } = state;
  const { hasFinished, leads } = node;
  const log = logs[leads - 1];
  if (log === undefined) return;
  if (hasFinished) {
    yield ['announces the call', {}, { settledLength: 1 }];
    return;
  }
  const hasAppendedVerdict = log.endsWith('v');
  for (const read of listPrefixes(committed)) {
    if (getLastTerm(read) !== leads && flaw !== 'a leader runs before its first commit') continue;
    if (hasVerdict(read)) {
      const length =
        flaw === 'a leader announces an index between a call and its verdict' ? 1 : read.indexOf('v') + 1;
      yield ['announces the failed call', {}, { settledLength: Math.min(length, state.settledLength) }];
      continue;
    }
    // A first run, a longer try, or a run without limits.
    const stored = flaw === 'a withdrawn promise returns after a crash' ? node.stored : '';
    if (!hasAppendedVerdict || flaw === 'a leader runs after it has appended a verdict')
      yield ['finishes the call', { hasFinished: true, stored }, { isAcknowledged: true }];
    if (!hasAppendedVerdict && unite(promised, getNeededTerms(log, flaw)) === promised)
      yield ['appends a verdict', {}, { logs: logs.with(leads - 1, `${log}v`) }];
  }
}

function getNeededTerms(log: Log, flaw: Flaw | undefined): Terms {
  const earlier = getTerms(log).slice(0, -1);
  if (flaw === 'the new leader decides alone') return '';
  if (flaw === 'only the leader that has appended the call must promise') return earlier.slice(0, 1);
  return flaw === 'only the previous leader must promise' ? earlier.slice(-1) : earlier;
}

/** The names of the nodes do not matter. */
function toKey({ nodes, ...shared }: State): string {
  return [...Object.values(shared), ...nodes.map((node) => Object.values(node).join()).toSorted()].join('/');
}

/** Searches breadth first, so a counterexample is one of the shortest. */
function explore(maxTerm: number, flaw?: Flaw): { states: readonly State[]; counterexample?: string } {
  // Nodes that never lead add no new orders.
  const first = { ...FIRST, nodes: FIRST.nodes.slice(0, maxTerm) };
  const found = new Map([[toKey(first), { state: first, story: '' }]]);
  for (const { state, story } of found.values()) {
    if (state.isAcknowledged && hasVerdict(state.committed))
      return { states: [], counterexample: story.trim() };
    for (const [at, node] of state.nodes.entries()) {
      const events = [
        ...listRaftEvents(state, node, maxTerm),
        ...listNodeEvents(state, node, flaw),
        ...listLeaderEvents(state, node, flaw),
      ];
      for (const [name, own, shared] of events) {
        const next = { ...state, ...shared, nodes: state.nodes.with(at, { ...node, ...own }) };
        const key = toKey(next);
        if (!found.has(key)) found.set(key, { state: next, story: `${story} ${'ABC'[at]} ${name}.` });
      }
    }
  }
  return { states: Array.from(found.values(), ({ state }) => state) };
}

function expectSafe(maxTerm: number): number {
  const { counterexample, states } = explore(maxTerm);
  expect(counterexample).toBeUndefined();
  // Rules that allowed nothing would be safe too.
  const allTerms = '123456789'.slice(0, maxTerm);
  expect(states.some(({ committed }) => committed === `${allTerms}v`)).toBe(true);
  expect(states.some(({ committed, isAcknowledged }) => committed === allTerms && isAcknowledged)).toBe(true);
  return states.length;
}

describe('no call both finishes and has a verdict', () => {
  it('in two terms', () => expect(expectSafe(2)).toMatchInlineSnapshot(`1960`));
  it('in three terms', { tags: 'long' }, () => expect(expectSafe(3)).toMatchInlineSnapshot(`97729`));
});

describe('a weaker rule loses an acknowledged call', () => {
  const needsThreeTerms = (flaw: Flaw): boolean => flaw.startsWith('only');
  const refute = (flaws: readonly Flaw[], maxTerm: number) =>
    Object.fromEntries(flaws.map((flaw) => [flaw, explore(maxTerm, flaw).counterexample]));

  it('in two terms', () => {
    const flaws = FLAWS.filter((flaw) => !needsThreeTerms(flaw));
    expect(refute(flaws, 2)).toMatchInlineSnapshot(`
      {
        "a leader announces an index between a call and its verdict": "A commits 1. A appends a verdict. A commits 1v. A announces the failed call. A finishes the settled call.",
        "a leader promises for its current term": "A promises. B leads with 12. B commits 12. A finishes the call. B appends a verdict. B commits 12v.",
        "a leader runs after it has appended a verdict": "A commits 1. A appends a verdict. A commits 1v. A finishes the call.",
        "a leader runs before its first commit": "A commits 1. A appends a verdict. A leads with 1v2. A commits 1v2. A finishes the call.",
        "a restarted node promises without a record": "B leads with 12. B commits 12. A finishes the call. A crashes. A promises. B appends a verdict. B commits 12v.",
        "a withdrawn promise returns after a crash": "A stores a record. B leads with 12. B commits 12. A finishes the call. A crashes. A promises. B appends a verdict. B commits 12v.",
        "followers apply at the commit": "A commits 1. A finishes the settled call. A appends a verdict. A commits 1v.",
        "the new leader decides alone": "B leads with 12. B commits 12. A finishes the call. B appends a verdict. B commits 12v.",
      }
    `);
  });

  it('in three terms', { tags: 'long' }, () => {
    expect(refute(FLAWS.filter(needsThreeTerms), 3)).toMatchInlineSnapshot(`
      {
        "only the leader that has appended the call must promise": "A leads with 12. A promises. B leads with 123. B commits 123. A finishes the call. B appends a verdict. B commits 123v.",
        "only the previous leader must promise": "B leads with 12. B leads with 123. B commits 123. A finishes the call. B promises. B appends a verdict. B commits 123v.",
      }
    `);
  });
});
