import { type Entry, toIndex, type Message, nodeId, toTerm } from '../../../../src/toolkit/raft/index.js';
import { configurationFrom } from './configuration-text.js';
import { bytes } from './words.js';

/**
 * Parses a message in trace notation: `a->b append-request term=2 previous=1/1 entries=2/2:x,3/2:y commit=1`.
 */
export function parseMessage(arrow: string, [kind = '', ...words]: readonly string[]): Message {
  const [from = '', to = ''] = arrow.split('->');
  const fields = new Map(
    words.map((word): [string, string] => [word.split('=')[0] ?? '', word.split('=')[1] ?? '']),
  );
  const text = (name: string): string => fields.get(name) ?? '';
  const number = (name: string): number => Number(fields.get(name) ?? 0);
  const head = { from: nodeId(from), to: nodeId(to), term: toTerm(number('term')) };
  const last = getPosition(text('last'));
  const granted = fields.has('granted');
  switch (kind) {
    case 'vote-request': {
      const rest = { transfer: fields.has('transfer'), priority: number('priority') };
      return { kind, ...head, lastIndex: last.index, lastTerm: last.term, ...rest };
    }
    case 'pre-vote-request':
      return { kind, ...head, lastIndex: last.index, lastTerm: last.term, priority: number('priority') };
    case 'vote-response':
    case 'pre-vote-response': {
      const { index: commit, term: commitTerm } = getPosition(text('commit') || '0/0');
      const answer = { ...head, granted, commit, commitTerm };
      return kind === 'vote-response'
        ? { kind, ...answer, priority: number('priority') }
        : { kind, ...answer };
    }
    case 'append-request': {
      const previous = getPosition(text('previous'));
      const entries = text('entries').split(',').filter(Boolean).map(createEntry);
      const commit = toIndex(number('commit'));
      return { kind, ...head, previousIndex: previous.index, previousTerm: previous.term, entries, commit };
    }
    case 'append-response': {
      if (fields.has('match'))
        return { kind, ...head, rejected: false, matchIndex: toIndex(number('match')) };
      const hint = getPosition(text('hint'));
      const rejectedIndex = toIndex(number('rejected'));
      return { kind, ...head, rejected: true, rejectedIndex, hintIndex: hint.index, hintTerm: hint.term };
    }
    case 'heartbeat': {
      const commit = getPosition(text('commit') || '0/0');
      return { kind, ...head, commit: commit.index, commitTerm: commit.term, readSequence: number('read') };
    }
    case 'heartbeat-response':
      return { kind, ...head, readSequence: number('read') };
    case 'read-index-request':
      return {
        kind,
        ...head,
        context: number('context'),
        proof: text('proof') === 'lease' ? 'lease' : 'round',
      };
    case 'read-index-response':
      return { kind, ...head, context: number('context'), index: toIndex(number('index')) };
    case 'install-snapshot-request': {
      const configuration = configurationFrom(text('members').replaceAll(',', ' '));
      return { kind, ...head, snapshot: { ...getPosition(text('snapshot')), configuration } };
    }
    case 'timeout-now':
      return { kind, ...head };
    case 'transfer-request':
      return { kind, ...head, transferee: nodeId(text('transferee')) };
    default:
      throw new Error(`there is no message ${kind}`);
  }
}

function getPosition(word: string): Pick<Entry, 'index' | 'term'> {
  const [at, inTerm] = word.split('/');
  return { index: toIndex(Number(at ?? 0)), term: toTerm(Number(inTerm ?? 0)) };
}

function createEntry(word: string): Entry {
  const [position = '', data = ''] = word.split(':');
  return { ...getPosition(position), kind: 'normal', data: bytes(data === '-' ? '' : data) };
}
