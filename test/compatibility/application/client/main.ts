/** `main.js REQUEST RESULT`: runs one step of some topics. Both arguments are files with JSON. */
import { readFileSync, writeFileSync } from 'node:fs';
import { cluster, type Topic } from './common.js';
import * as data from './data.js';
import * as operations from './operations.js';
import * as readyMade from './ready-made.js';
import * as work from './work.js';

/** In the order in which they run. A topic may use the data of an earlier one. */
const TOPICS = {
  administration: operations.administration,
  rollbacks: operations.rollbacks,
  faults: operations.faults,
  values: data.values,
  rules: data.rules,
  rawJson: data.rawJson,
  largeRows: data.largeRows,
  tables: data.tables,
  entities: data.entities,
  indexes: data.indexes,
  cursors: data.cursors,
  tokens: data.tokens,
  briefSessions: data.briefSessions,
  sealedSessions: data.sealedSessions,
  readTokens: data.readTokens,
  httpKeys: data.httpKeys,
  groups: data.groups,
  pauses: work.pauses,
  timers: work.timers,
  messages: work.messages,
  rangeMessages: work.rangeMessages,
  workflows: work.workflows,
  namedSubscriptions: work.namedSubscriptions,
  positions: work.positions,
  ...readyMade,
  deadLetters: operations.deadLetters,
  erasures: operations.erasures,
  repairs: operations.repairs,
};

export type TopicName = keyof typeof TOPICS;
/** The results of one step, by round and topic. */
export type Results = Readonly<Record<string, Partial<Record<TopicName, unknown>>>>;

export interface Selection {
  readonly only?: readonly TopicName[];
  readonly skipped?: readonly TopicName[];
}

export interface Request extends Selection {
  readonly step: keyof Topic;
  /** The results of `write`. For that step itself, only the names of the rounds count. */
  readonly notes: Results;
}

const [requestPath = '', resultPath = ''] = process.argv.slice(2);
const { notes, only, skipped, step } = JSON.parse(readFileSync(requestPath, 'utf8')) as Request;
const results: Record<string, Record<string, unknown>> = {};

for (const [round, written] of Object.entries(notes)) {
  results[round] = {};
  for (const [name, topic] of Object.entries(TOPICS) as [TopicName, Topic<unknown>][]) {
    if (skipped?.includes(name) || (only && !only.includes(name))) continue;
    // An older recording lacks the topics that were added since.
    if (step !== 'write' && !(name in written)) continue;
    const result = await topic[step]?.(round, written[name]).catch((cause: unknown) => {
      throw new Error(`${name}.${step} has failed in the round '${round}'`, { cause });
    });
    results[round][name] = result ?? null;
  }
}
writeFileSync(resultPath, JSON.stringify(results, toJson));
await cluster.close();
// Some topics leave a connection open on purpose.
process.exit(0);

/** Keeps the types that JSON would lose. */
function toJson(this: Record<string, unknown>, key: string, value: unknown): unknown {
  const original = this[key];
  if (original instanceof Date) return { date: value };
  if (original instanceof Map) return { map: [...original] };
  if (original instanceof Set) return { set: [...original] };
  if (original instanceof Uint8Array) return { bytes: [...original] };
  if (typeof value === 'bigint') return { bigint: String(value) };
  if (typeof value === 'number' && !Number.isFinite(value)) return { number: String(value) };
  return value === undefined && Array.isArray(this) ? { undefined: true } : value;
}
