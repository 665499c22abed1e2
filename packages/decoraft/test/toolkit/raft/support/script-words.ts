import {
  encodeConfigurationChange,
  type Entry,
  type HardState,
  toIndex,
  type Message,
  nodeId,
  NO_NODE,
  toTerm,
} from '../../../../src/toolkit/raft/index.js';
import type { ClusterOptions } from './cluster.js';
import { changeFrom, configurationFrom } from './configuration-text.js';
import type { Disk, Snapshot } from './memory-log.js';
import { bytes } from './words.js';

/** Parses servers: `a b c learners d spares e`. */
export function parseServers(
  message: readonly string[],
): Record<'voters' | 'learners' | 'spares', readonly string[]> {
  const names = message.filter((word) => !word.includes('='));
  const cast = { voters: [''].slice(1), learners: [''].slice(1), spares: [''].slice(1) };
  let part = cast.voters;
  for (const name of names) {
    if (name === 'learners' || name === 'spares') part = cast[name];
    else part.push(name);
  }
  return cast;
}

/** Parses options: `electionTicks=5 preVote=off readOnlyOption=lease`. Ignores words without `=`. */
export function createOptions(message: readonly string[]): ClusterOptions {
  return Object.fromEntries(
    [...getValues(message)].map(([name, value]) => [name, parseOption(value)]),
  ) as ClusterOptions;
}

function parseOption(value: string): boolean | number | string {
  if (value === 'on' || value === 'off') return value === 'on';
  return /^\d+$/.test(value) ? Number(value) : value;
}

function getValues(message: readonly string[]): Map<string, string> {
  const pairs = message.filter((word) => word.includes('=')).map((word) => word.split('='));
  return new Map(pairs.map(([name = '', value = '']): [string, string] => [name, value]));
}

/** Parses the content of a disk; empty by default. */
export function getDisk(message: readonly string[]): Disk {
  const values = getValues(message);
  const snapshot = getSnapshot(values);
  const compacted = { index: snapshot?.index ?? 0, term: snapshot?.term ?? 0 };
  const log = (values.get('log') ?? '').split(',').filter((word) => word !== '');
  const entries = log.map((word, at) => createEntry(word, compacted.index + at + 1));
  const vote = values.get('vote');
  const hardState: HardState = {
    term: toTerm(Number(values.get('term') ?? entries.at(-1)?.term ?? compacted.term)),
    vote: vote === undefined ? NO_NODE : nodeId(vote),
    commit: toIndex(Number(values.get('commit') ?? compacted.index)),
  };
  return { compacted, entries, hardState, ...(snapshot && { snapshot }) };
}

function getSnapshot(values: ReadonlyMap<string, string>): Snapshot | undefined {
  const place = values.get('snapshot');
  if (place === undefined) return undefined;
  const [at = '', inTerm = ''] = place.split('/');
  const configuration = configurationFrom((values.get('members') ?? '').replaceAll(',', ' '));
  const data = bytes(String(Number(at)));
  return { index: toIndex(Number(at)), term: toTerm(Number(inTerm)), configuration, data };
}

/** Parses an entry: `2` has term 2, `2{add-voter.d}` is a change in term 2. */
function createEntry(word: string, at: number): Entry {
  const [inTerm = '', change] = word.replace('}', '').split('{');
  const place = { term: toTerm(Number(inTerm)), index: toIndex(at) };
  if (change === undefined) return { ...place, kind: 'normal', data: bytes(`${at}@${inTerm}`) };
  const data = encodeConfigurationChange(changeFrom(change.replaceAll('.', ' ')));
  return { ...place, kind: 'configuration', data };
}

/** Parses a message filter: in `a->b heartbeat 1`, sender, receiver and kind. Ignores the number. */
export function createMessageMatcher(words: readonly string[]): (message: Message) => boolean {
  const arrow = words.find((word) => word.includes('->')) ?? '->';
  const kind = words.find((word) => !word.includes('->') && !/^\d+$/.test(word));
  const [from, receiver] = arrow.split('->');
  return (message) =>
    (!from || message.from === from) &&
    (!receiver || message.to === receiver) &&
    (kind === undefined || message.kind === kind);
}
