/** Shows the keys that a corrected replay has found. */
import { escapeControls } from 'decoraft/internal/base';
import type { DescribedCall, KeyDifference, OutputDifference } from 'decoraft/internal/features/repair';
import { encodeProposal, getRootGroup, type Outcome } from 'decoraft/internal/protocol';
import { formatTime } from 'decoraft/internal/features/replay';
import { decodeValue } from 'decoraft/internal/rpc';
import { qualify } from '../../cluster/groups.js';
import { formatCount } from '../../output.js';
import { formatInline, listDifferences, shorten } from '../state-changes.js';
import { groupLinked, needsDecision, type Victim } from './plan.js';

/** The plan and `--json` have all lines of a key. */
const MAX_PRINTED_LINES = 30;

export function toVictim(found: KeyDifference & { readonly part: string }): Victim {
  const { key, machine, outputCount, part, remedy } = found;
  return {
    part,
    name: key === undefined ? machine : `${machine}/${key}`,
    difference: [...describeState(found), ...describeHistory(found)],
    hasOtherResults: outputCount > 0,
    doubtIndex: found.doubts.at(-1)?.index,
    repair:
      remedy.kind === 'repair' ? Buffer.from(encodeProposal(remedy.repair)).toString('base64') : undefined,
    obstacle: remedy.kind === 'impossible' ? remedy.reason : undefined,
    linkedSet: found.linkedSet,
  };
}

function* describeState({ keepsTimers, state, timers }: KeyDifference): Iterable<string> {
  if (typeof state.candidate === 'string') {
    yield `the candidate fails: ${state.candidate}`;
    return;
  }
  if (typeof state.actual === 'string') yield `- cannot be read: ${state.actual}`;
  if (!state.actual && state.candidate) yield '- does not exist';
  const lines = [
    ...listDifferences('this', typeof state.actual === 'object' ? state.actual : {}, state.candidate ?? {}),
  ];
  yield* lines;
  if (state.actual && !state.candidate) yield '+ does not exist';
  for (const field of lines.length === 0 ? Object.keys(state.candidate ?? {}) : [])
    yield `this.${field} has equal values in another order or form`;
  for (const timer of timers.actual) yield `- timer at ${formatTime(timer.dueMs)}: ${formatCall(timer)}`;
  for (const timer of timers.candidate) yield `+ timer at ${formatTime(timer.dueMs)}: ${formatCall(timer)}`;
  if (keepsTimers && timers.actual.length + timers.candidate.length > 0)
    yield 'a repair does not change these timers, because that could repeat work';
}

function* describeHistory({ doubts, outputCount, outputs, undoneCount }: KeyDifference): Iterable<string> {
  for (const output of outputs) yield* describeOutput(output);
  if (outputCount > outputs.length) yield `and ${outputCount - outputs.length} more results or messages`;
  for (const { description, index } of doubts) yield `entry ${index}: ${description}`;
  if (undoneCount > 0) yield `a repair undoes ${formatCount(undoneCount, 'change')} since that moment`;
}

function* describeOutput(output: OutputDifference): Iterable<string> {
  yield `entry ${output.index}: ${formatCall(output.command)}`;
  if (output.kind === 'result') {
    yield `  - ${formatOutcome(output.actual)}`;
    yield `  + ${formatOutcome(output.candidate)}`;
    return;
  }
  for (const message of output.actual) yield `  - sends ${formatCall(message)}`;
  for (const message of output.candidate) yield `  + sends ${formatCall(message)}`;
}

function formatCall({ args, name }: DescribedCall): string {
  return `${name}(${shorten(args.map(formatInline).join(', '))})`;
}

function formatOutcome(outcome: Outcome): string {
  if (outcome.kind === 'error') return `throws ${shorten(outcome.message)}`;
  return `returns ${shorten(formatInline(decodeValue(outcome.value)))}`;
}

export function formatName({ name, part }: Victim): string {
  return escapeControls(qualify(getRootGroup(part), name));
}

export function formatVictim(victim: Victim): readonly string[] {
  const { difference, obstacle } = victim;
  const hiddenCount = difference.length - MAX_PRINTED_LINES;
  const half = MAX_PRINTED_LINES / 2;
  const shown =
    hiddenCount > 1 ? difference.toSpliced(half, hiddenCount, `… ${hiddenCount} more lines`) : difference;
  const lines = obstacle === undefined ? shown : [...shown, `cannot be repaired: ${obstacle}`];
  return [formatName(victim), ...lines.map((line) => `  ${escapeControls(line)}`)];
}

export function formatVictims(victims: readonly Victim[]): readonly string[] {
  const format = (isListed: (victim: Victim) => boolean, title: string): readonly string[] => {
    const own = victims.filter(isListed);
    return own.length === 0
      ? []
      : [`${formatCount(own.length, 'key')} ${title}:`, ...own.flatMap(formatVictim), ''];
  };
  return [
    ...format((victim) => !needsDecision(victim), 'with another state (- is, + should be)'),
    ...format(
      (victim) => needsDecision(victim) && !victim.hasOtherResults,
      'with an intervention or a dead letter, which you must check (- is, + the candidate)',
    ),
    ...format(
      (victim) => victim.hasOtherResults,
      'with other results or messages, which cannot be taken back (- is, + should be)',
    ),
    ...groupLinked(victims).flatMap(formatLinked),
  ];
}

function formatLinked(victims: readonly Victim[]): readonly string[] {
  if (victims.length < 2) return [];
  const names = victims.slice(0, MAX_PRINTED_LINES).map(formatName).join(', ');
  const more = victims.length > MAX_PRINTED_LINES ? ', …' : '';
  return [`Transactions link ${victims.length} keys, which are only repaired together: ${names}${more}`, ''];
}

/** Returns a victim for `--json`. */
export function toRecord({ repair, ...victim }: Victim): object {
  return { ...victim, canBeRepaired: repair !== undefined };
}
