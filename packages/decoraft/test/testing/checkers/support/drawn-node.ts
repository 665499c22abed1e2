import {
  type Entry,
  toIndex,
  type Index,
  type LogReader,
  type Message,
  nodeId,
  type Role,
  toTerm,
} from '../../../../src/toolkit/raft/index.js';
import type { NodeObservation } from '../../../../src/testing/index.js';

export interface DrawnNode {
  readonly role?: Role;
  /** Defaults to the term of the last entry. */
  readonly term?: number;
  readonly vote?: string;
  readonly commit?: number;
  readonly applied?: number;
  readonly life?: number;
  readonly durable?: { readonly term: number; readonly vote?: string };
  /** The core has more than this, which is in the store. */
  readonly hasReady?: boolean;
  /** How much more. */
  readonly ahead?: number;
}

/**
 * A node after a step. Its log is drawn as entries of term and data: `1a 1b 2c`; in capitals, `2C` is a
 * change of the configuration; `1@3` is a snapshot of the first three, of term 1.
 */
export function drawnNode(id: string, log: string, drawing: DrawnNode = {}): NodeObservation {
  const drawn = drawnLog(log);
  const lastIndex = drawn.lastIndex();
  const {
    ahead = 0,
    applied,
    hasReady = false,
    commit = 0,
    durable,
    life = 1,
    role = 'follower',
    vote = '',
  } = drawing;
  const snapshot = drawn.snapshot()?.index ?? 0;
  return {
    id,
    life,
    hasReady,
    status: {
      role,
      term: toTerm(drawing.term ?? drawn.term(lastIndex) ?? 0),
      vote: nodeId(vote),
      commit: toIndex(Math.max(commit, snapshot)),
      applied: toIndex(applied ?? snapshot),
      lastIndex: toIndex(lastIndex + ahead),
    },
    log: drawn,
    ...(durable && {
      durable: { term: toTerm(durable.term), vote: nodeId(durable.vote ?? ''), commit: toIndex(0) },
    }),
  };
}

function drawnLog(log: string): LogReader {
  const message = log.split(' ').filter((word) => word !== '');
  const [snapshotTerm = 0, snapshotIndex = 0] = message[0]?.includes('@')
    ? message[0].split('@').map(Number)
    : [];
  const entries = message
    .filter((word) => !word.includes('@'))
    .map((word, at): Entry => {
      const data = word.replace(/^\d+/, '');
      return {
        term: toTerm(Number.parseInt(word, 10)),
        index: toIndex(snapshotIndex + 1 + at),
        kind: data === data.toUpperCase() ? 'configuration' : 'normal',
        data: new TextEncoder().encode(data),
      };
    });
  const find = (at: Index): Entry | undefined => entries[at - snapshotIndex - 1];
  return {
    firstIndex: () => toIndex(snapshotIndex + 1),
    lastIndex: () => toIndex(snapshotIndex + entries.length),
    term: (at) => (at === snapshotIndex ? toTerm(snapshotTerm) : find(at)?.term),
    entries: (from, to) => entries.slice(from - snapshotIndex - 1, to - snapshotIndex - 1),
    snapshot: () =>
      snapshotIndex === 0
        ? undefined
        : {
            index: toIndex(snapshotIndex),
            term: toTerm(snapshotTerm),
            configuration: {
              voters: [],
              votersOutgoing: [],
              learners: [],
              learnersNext: [],
              autoLeave: false,
            },
          },
  };
}

export const granted = (from: string, to: string, inTerm: number): Message => ({
  kind: 'vote-response',
  from: nodeId(from),
  to: nodeId(to),
  term: toTerm(inTerm),
  granted: true,
  commit: toIndex(0),
  commitTerm: toTerm(0),
  priority: 0,
});

export const campaigned = (from: string, to: string, inTerm: number): Message => ({
  kind: 'vote-request',
  from: nodeId(from),
  to: nodeId(to),
  term: toTerm(inTerm),
  lastIndex: toIndex(0),
  lastTerm: toTerm(0),
  transfer: false,
  priority: 0,
});

export const acknowledged = (from: string, to: string, inTerm: number, matchIndex: number): Message => ({
  kind: 'append-response',
  from: nodeId(from),
  to: nodeId(to),
  term: toTerm(inTerm),
  rejected: false,
  matchIndex: toIndex(matchIndex),
});
