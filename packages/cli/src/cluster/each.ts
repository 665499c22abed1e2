import { Option } from 'commander';
import { type Cluster, DecoraftError } from 'decoraft/client';
import { escapeControls, sleep, systemClock } from 'decoraft/internal/base';
import {
  isIndex,
  type MessageSelection,
  parseEnteredValue,
  type RangeProgress,
  type RangeSelection,
  takesEntityKey,
  toEachCall,
  toJson,
} from 'decoraft/internal/protocol';
import type { ClusterAdmin } from 'decoraft/server';
import { EXIT, type ExitCode, UsageError } from '../command.js';
import { formatCount, formatNumber } from '../output.js';
import { defineClusterCommand, type Invocation, withCluster } from './cluster-command.js';
import { listGroups, useAdmin } from './groups.js';
import { type Choice, readChoices, selectChoice, toCall } from './machines.js';

const FILTERS = ['prefix', 'startsWith', 'min', 'max'];
const POLL_MS = 500;
/** If a range ends differently in the parts of a group, the first of these states is its result. */
const ENDS = ['cancelled', 'failed', 'finished'] as const;

interface StartedRange {
  readonly command: string;
  /** Identifies the range in all parts of the group. */
  readonly chain: number;
  /** The selection as JSON, as `decoraft work messages` shows it. */
  readonly range: string;
  /** The number of dead letters that earlier calls of the command have left. */
  readonly failedBefore: number;
}

export const eachCommand = defineClusterCommand({
  description:
    'Sends a command, which may be internal, to each entity in a range of keys or of an index, and shows the progress. ' +
    'The cluster does the work, so it continues after Ctrl+C: cancel it with `decoraft work messages --running --discard ' +
    '--command NAME`. Needs the role decoraft:admin. Exits with 1 if the range is cancelled, or if the command has ' +
    'new failures or waiting messages at the end.',
  nextSteps: {
    InvalidArgument: 'Try `decoraft machine each --help`.',
    Indeterminate: 'The work may have begun. Check with `decoraft work messages` before you repeat it.',
  },
  define: (command) =>
    command
      .argument('<machine.command>')
      .argument('[arguments...]', 'As for `decoraft call`, without the key.')
      .addOption(new Option('--all', 'All entities of the machine.').conflicts(['index', ...FILTERS]))
      .option('--index <name>', 'The entities in this index. The next options then select its keys.')
      .option(
        '--prefix <parts>',
        'Only keys of the index that begin with this part, or this JSON array of parts.',
      )
      .option('--starts-with <text>', 'Only keys that start with this text.')
      .option('--min <key>', 'The lowest key. With --prefix, it must begin with those parts.')
      .option('--max <key>', 'The highest key. With --prefix, it must begin with those parts.')
      .option('--no-wait', 'Exit as soon as the cluster has accepted the work.'),
  run(invocation) {
    const { options, positionals, report, timeoutMs } = invocation;
    const [name = '', ...texts] = positionals;
    if (['all', 'index', ...FILTERS].every((option) => options[option] === undefined))
      throw new UsageError('select the entities with --index, --starts-with, --min or --max, or pass --all');
    return withCluster(invocation, async (cluster) => {
      const read = (internal: boolean) => readChoices(cluster, { ...invocation, options: { internal } });
      const choices = [...(await read(false)), ...(await read(true))];
      const choice = selectChoice(choices, 'cmd', name);
      const { machine, operation } = choice;
      if (!takesEntityKey(operation))
        throw new UsageError(`${machine.name} is a single machine; run \`decoraft call ${name}\``);
      const withoutKey = { ...operation, parameters: operation.parameters.slice(1) };
      const call = toCall({ ...choice, operation: withoutKey }, texts);
      const group = cluster.group(machine.group);
      const selection = parseRange(options, choice, choices);
      const range = toJson(selection);
      const inGroup = { ...invocation, group: machine.group };
      const failedBefore = await countMessages(inGroup, { state: 'failed', command: name });
      const chain = Number(await group.command(toEachCall(call, selection), { timeoutMs }));
      if (options['wait']) return follow(inGroup, group, { chain, command: name, range, failedBefore });
      return report({ range }, ['Started. `decoraft work messages --running` shows the progress.']);
    });
  },
});

function parseRange(
  options: Invocation['options'],
  { machine }: Choice,
  choices: readonly Choice[],
): RangeSelection {
  const given = FILTERS.filter((name) => options[name] !== undefined);
  const index = options['index'] as string | undefined;
  if (index === undefined) return Object.fromEntries(given.map((name) => [name, options[name]]));
  const indexes = choices.filter(
    (other) =>
      other.machine.group === machine.group &&
      other.machine.name === machine.name &&
      isIndex(other.operation),
  );
  const { operation } = indexes.find((other) => other.operation.name === index) ?? {};
  if (!operation) {
    const names = indexes.map((other) => other.operation.name).join(', ') || 'none';
    throw new UsageError(`${machine.name} has no index ${index}; its indexes: ${names}`);
  }
  const { schema } = operation.parameters[0]!;
  const properties = schema.kind === 'object' ? schema.properties : [];
  const filters = given.map((name) => {
    const text = String(options[name]);
    const type = properties.find((property) => property.name === name)?.schema;
    return [name, type ? parseEnteredValue(text, type, machine.types) : text];
  });
  return { index, ...Object.fromEntries(filters) };
}

/** Waits for the end of the range, and reports its result. */
async function follow(
  invocation: Invocation,
  cluster: Cluster,
  { chain, command, failedBefore, range }: StartedRange,
): Promise<ExitCode> {
  const parts = await waitForEnd(invocation, cluster, chain);
  const state = ENDS.find((end) => parts.some((part) => part.state === end));
  if (state === undefined)
    throw new DecoraftError(
      'Indeterminate',
      `the cluster no longer has the result of ${command} for ${range}`,
    );
  const reached = countReached(parts);
  const failed = Math.max(0, (await countMessages(invocation, { state: 'failed', command })) - failedBefore);
  const waiting = await countMessages(invocation, { state: 'waiting', command });
  const isClean = state === 'finished' && failed + waiting === 0;

  const total = formatCount(reached, 'entity', 'entities');
  const summaries = {
    cancelled: `The range was cancelled after it had reached ${total}. Their changes stay.`,
    failed: `The range has failed after it had reached ${total}: ${findReason(parts)}`,
    finished: `The range has reached ${total}, and has ended${isClean ? ' without failures' : ''}.`,
  };
  const lines = [escapeControls(summaries[state])];
  if (failed + waiting > 0) {
    const rest = `${formatNumber(failed)} failed and ${formatNumber(waiting)} waiting message(s)`;
    lines.push(`${command} has ${rest}; run \`decoraft work messages --command ${command}\`.`);
  }
  invocation.report({ range, state, reached, failed, waiting }, lines);
  return isClean ? EXIT.done : EXIT.failed;
}

/** Prints the progress until no part of the group runs the range. Returns its last state in each part. */
async function waitForEnd(
  invocation: Invocation,
  cluster: Cluster,
  chain: number,
): Promise<readonly RangeProgress[]> {
  let shown = '';
  let wasRunning = true;
  for (;;) {
    await cluster.waitForMessages();
    const found = await readParts(invocation, (admin) => admin.findRange(chain));
    const parts = found.filter((part) => part !== undefined);
    const running = parts.filter(({ state }) => state === 'running');
    const isRunning = running.length > 0;
    // A split may hand the range to a new part during one poll. The next poll finds it there.
    if (!isRunning && !wasRunning) return parts;
    wasRunning = isRunning;
    if (!isRunning) continue;
    const progress = `Entities reached so far: ${formatNumber(countReached(parts))}`;
    const reason = findReason(running);
    const line = reason === undefined ? progress : `${progress}; waiting: ${reason}`;
    if (line !== shown) invocation.terminal.printError(escapeControls(line));
    shown = line;
    await sleep(systemClock, POLL_MS);
  }
}

const countReached = (parts: readonly RangeProgress[]): number => sum(parts.map(({ reached }) => reached));

const findReason = (parts: readonly RangeProgress[]): string | undefined =>
  parts.find(({ error }) => error)?.error?.message;

async function countMessages(invocation: Invocation, selection: MessageSelection): Promise<number> {
  const lists = await readParts(invocation, (admin) => admin.listMessages(selection));
  return sum(lists.map(({ count }) => count));
}

async function readParts<Result>(
  invocation: Invocation,
  read: (admin: ClusterAdmin) => Promise<Result>,
): Promise<readonly Result[]> {
  const parts = await listGroups(invocation);
  return Promise.all(parts.map((part) => useAdmin(invocation, part, read)));
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0);
