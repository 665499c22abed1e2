/** The parts that the console and the command line share. */
import { DecoraftError } from '../base/index.js';
import type { Cluster } from '../client/index.js';
import { type Operation, type OperationTable, parseEnteredValue } from '../protocol/index.js';
import { decodeValue } from '../rpc/index.js';
import type { ActionRecord } from './records.js';

const UNITS = [
  [86_400_000, 'days'],
  [3_600_000, 'h'],
  [60_000, 'min'],
  [1_000, 's'],
] as const;

/** `350 ms`, `90 s`, `12 min`, `3 days` */
export function formatDuration(durationMs: number): string {
  const [unitMs, unit] = UNITS.find(([ms]) => durationMs >= (ms > 1_000 ? 2 * ms : ms)) ?? [1, 'ms'];
  return `${Math.round(durationMs / unitMs).toLocaleString('en')} ${unit}`;
}

/** `12 min ago`, `now`, `in 3 h` */
export function formatRelativeTime(timeMs: number, nowMs: number): string {
  if (Math.abs(timeMs - nowMs) < 1_000) return 'now';
  return timeMs < nowMs ? `${formatDuration(nowMs - timeMs)} ago` : `in ${formatDuration(timeMs - nowMs)}`;
}

/** The types of the arguments that an operator enters for an action. */
export type PromptSignature = Pick<Operation, 'parameters'> & Pick<OperationTable, 'types'>;

function parseEntered({ name, prompts }: ActionRecord, texts: readonly string[]): readonly unknown[] {
  if (!prompts) return [];
  if (texts.length !== prompts.labels.length)
    throw new DecoraftError(
      'InvalidArgument',
      `the action ${name} needs arguments; use the console or \`decoraft call\``,
    );
  const { parameters, types } = decodeValue(prompts.signature) as PromptSignature;
  return parameters.map(({ optional, schema }, at) =>
    optional && texts[at] === '' ? undefined : parseEnteredValue(texts[at]!, schema, types),
  );
}

/**
 * Runs the command of an action in the caller's own session.
 *
 * @param texts The operator's input for each prompt of the action.
 * @returns The result of the command; for an action that repeats, the sum of its results.
 */
export async function runAction(
  cluster: Cluster,
  action: ActionRecord,
  timeoutMs: number,
  texts: readonly string[] = [],
): Promise<unknown> {
  const fixed = decodeValue(action.call.args) as readonly unknown[];
  const call = { ...action.call, args: [...fixed, ...parseEntered(action, texts)] };
  if (!action.repeats) return cluster.command(call, { timeoutMs });
  let sum = 0;
  for (;;) {
    const count = await cluster.command(call, { timeoutMs });
    if (typeof count !== 'number' || !(count > 0)) return sum;
    sum += count;
  }
}
