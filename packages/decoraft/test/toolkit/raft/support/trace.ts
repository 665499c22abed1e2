import { unreachable } from '../../../../src/toolkit/base/index.js';
import {
  decodeConfigurationChange,
  type Entry,
  type Message,
  type PeerStatus,
  type RaftStatus,
  type Ready,
  type SnapshotMetadata,
} from '../../../../src/toolkit/raft/index.js';
import { formatChange, formatConfiguration } from './configuration-text.js';
import type { LogContent } from './memory-log.js';
import { getText } from './words.js';

/** Formats an entry's data: `-` for none, `{add-voter d}` for a change. */
function formatData({ data, kind }: Entry): string {
  if (kind === 'configuration') return `{${formatChange(decodeConfigurationChange(data))}}`;
  return getText(data) || '-';
}

/** Formats an entry as `index/term:data`. */
function entryLine(entry: Entry): string {
  return `${entry.index}/${entry.term}:${formatData(entry)}`;
}

export function entriesLine(entries: readonly Entry[]): string {
  return entries.map(entryLine).join(' ');
}

/** Formats a log's entries, after `..index/term` if it was compacted. */
export function logLine({ compacted, entries }: LogContent): string {
  const beginning = compacted && compacted.index > 0 ? [`..${compacted.index}/${compacted.term}`] : [];
  return [...beginning, ...entries.map(entryLine)].join(' ') || 'nothing';
}

export function snapshotLine({ configuration, index, term }: SnapshotMetadata): string {
  return `${index}/${term} members=[${formatConfiguration(configuration)}]`;
}

export function messageLine(message: Message): string {
  const { from, kind, term, to } = message;
  return `${from} -> ${to} ${kind} term=${term} ${getDetails(message)}`.trimEnd();
}

function getDetails(message: Message): string {
  switch (message.kind) {
    case 'vote-request':
    case 'pre-vote-request': {
      const { lastIndex, lastTerm, priority } = message;
      const isTransfer = message.kind === 'vote-request' && message.transfer;
      const flags = [...(isTransfer ? ['transfer'] : []), ...(priority > 0 ? [`priority=${priority}`] : [])];
      return [`last=${lastIndex}/${lastTerm}`, ...flags].join(' ');
    }
    case 'vote-response':
    case 'pre-vote-response':
      return message.granted ? 'granted' : `refused commit=${message.commit}/${message.commitTerm}`;
    case 'append-request': {
      const { commit, entries, previousIndex, previousTerm } = message;
      return `previous=${previousIndex}/${previousTerm} entries=[${entriesLine(entries)}] commit=${commit}`;
    }
    case 'append-response':
      return message.rejected
        ? `rejected=${message.rejectedIndex} hint=${message.hintIndex}/${message.hintTerm}`
        : `match=${message.matchIndex}`;
    case 'heartbeat':
      return `commit=${message.commit} read=${message.readSequence}`;
    case 'heartbeat-response':
      return `read=${message.readSequence}`;
    case 'read-index-request':
      return `context=${message.context}${message.proof === 'lease' ? ' proof=lease' : ''}`;
    case 'read-index-response':
      return `context=${message.context} index=${message.index}`;
    case 'install-snapshot-request':
      return `snapshot=${snapshotLine(message.snapshot)}`;
    case 'timeout-now':
      return '';
    case 'transfer-request':
      return `transferee=${message.transferee}`;
    default:
      return unreachable(message);
  }
}

/** Formats the work of a ready, in order, without its messages. */
export function readyLines(id: string, ready: Ready): string[] {
  const { committedEntries, readStates, softState } = ready;
  const lines: string[] = [];
  if (softState) lines.push(`${id} is ${softState.role}, leader ${softState.leader || 'unknown'}`);
  lines.push(...writeLines(id, ready));
  if (committedEntries.length > 0) lines.push(`${id} applies ${entriesLine(committedEntries)}`);
  for (const { context, index } of readStates) lines.push(`${id} may read ${context} at ${index}`);
  return lines;
}

function writeLines(id: string, write: Pick<Ready, 'entries' | 'hardState' | 'snapshot'>): string[] {
  const { entries, hardState, snapshot } = write;
  const lines: string[] = [];
  if (hardState) {
    const { commit, term, vote } = hardState;
    lines.push(`${id} writes term=${term} vote=${vote || 'nobody'} commit=${commit}`);
  }
  if (snapshot) lines.push(`${id} installs snapshot ${snapshotLine(snapshot)}`);
  if (entries.length > 0) lines.push(`${id} writes ${entriesLine(entries)}`);
  return lines;
}

export function progressLine(peer: PeerStatus): string {
  const { id, isLearner, isPaused, match, next, pendingSnapshot, state } = peer;
  const flags = [
    ...(pendingSnapshot > 0 ? [`snapshot=${pendingSnapshot}`] : []),
    ...(isLearner ? ['learner'] : []),
    ...(isPaused ? ['paused'] : []),
  ];
  return [`${id} ${state} match=${match} next=${next}`, ...flags].join(' ');
}

export function statusLine({ applied, commit, id, lastIndex, leader, role, term, vote }: RaftStatus): string {
  const who = `${id} is ${role} term=${term} vote=${vote || 'nobody'} leader=${leader || 'unknown'}`;
  return `${who} commit=${commit} applied=${applied} last=${lastIndex}`;
}
