import { Option } from 'commander';
import type { Cluster } from 'decoraft/client';
import { escapeControls } from 'decoraft/internal/base';
import {
  isIndex,
  parseEnteredValue,
  type RangeSelection,
  takesEntityKey,
  toEachCall,
} from 'decoraft/internal/protocol';
import type { MessageList, MessageSelection } from 'decoraft/internal/server';
import { EXIT, type ExitCode, UsageError } from '../command.js';
import { formatNumber } from '../output.js';
import { defineClusterCommand, type Invocation, withCluster } from './cluster-command.js';
import { listGroups, useAdmin } from './groups.js';
import { type Choice, readChoices, selectChoice, toCall } from './machines.js';

const FILTERS = ['prefix', 'startsWith', 'min', 'max'];
const POLL_MS = 500;

interface StartedRange {
  readonly command: string;
  readonly range: string;
  /** The number of dead letters that earlier calls of the command have left. */
  readonly failedBefore: number;
}

export const eachCommand = defineClusterCommand({
  description:
    'Sends a command, which may be internal, to each entity in a range of keys or of an index, and shows the progress. ' +
    'The cluster does the work, so it continues after Ctrl+C: cancel it with `decoraft messages --running --discard ' +
    '--command NAME`. Needs the role decoraft:admin. Exits with 1 if the command has new failures or waiting messages at the end.',
  nextSteps: {
    InvalidArgument: 'Try `decoraft each --help`.',
    Indeterminate: 'The work may have begun. Check with `decoraft messages` before you repeat it.',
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
      .option('--min <key>', 'The lowest key. It repeats the parts of --prefix.')
      .option('--max <key>', 'The highest key, likewise.')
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
      const sent = toEachCall(call, parseRange(options, choice, choices));
      const inGroup = { ...invocation, group: machine.group };
      const failedBefore = await countMessages(inGroup, { state: 'failed', command: name });
      const range = String(await group.command(sent, { timeoutMs }));
      if (options['wait']) return follow(inGroup, group, { command: name, range, failedBefore });
      return report({ range }, ['Started. `decoraft messages --running` shows the progress.']);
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

/** Prints the progress until no part of the group has the range, and then reports the messages that are left. */
async function follow(
  invocation: Invocation,
  cluster: Cluster,
  { command, failedBefore, range }: StartedRange,
): Promise<ExitCode> {
  const { report, terminal } = invocation;
  const reachedByPart = new Map<string, number>();
  let shown = '';
  // A split may hand the range to a new part during one poll. The second poll finds it there.
  for (let emptyPolls = 0; emptyPolls < 2;) {
    await cluster.waitForMessages();
    const lists = await listInParts(invocation, { state: 'running', command, key: range });
    const running = lists.flatMap(({ part, records }) => (records[0] ? { ...records[0], part } : []));
    emptyPolls = running.length === 0 ? emptyPolls + 1 : 0;
    if (running.length === 0) continue;
    for (const { part, reached = 0 } of running) reachedByPart.set(part, reached);
    const reason = running.find(({ error }) => error)?.error?.message;
    const line = `Entities reached so far: ${formatNumber(sum([...reachedByPart.values()]))}${reason ? `; waiting: ${reason}` : ''}`;
    if (line !== shown) terminal.printError(escapeControls(line));
    shown = line;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  const failed = Math.max(0, (await countMessages(invocation, { state: 'failed', command })) - failedBefore);
  const waiting = await countMessages(invocation, { state: 'waiting', command });
  const isClean = failed + waiting === 0;
  const rest = `${formatNumber(failed)} failed and ${formatNumber(waiting)} waiting message(s)`;
  report({ range, failed, waiting }, [
    isClean
      ? 'The range has ended without failures.'
      : `${command} has ${rest}; run \`decoraft messages --command ${command}\`.`,
  ]);
  return isClean ? EXIT.done : EXIT.failed;
}

async function countMessages(invocation: Invocation, selection: MessageSelection): Promise<number> {
  return sum((await listInParts(invocation, selection)).map(({ count }) => count));
}

async function listInParts(
  invocation: Invocation,
  selection: MessageSelection,
): Promise<readonly (MessageList & { readonly part: string })[]> {
  const parts = await listGroups(invocation);
  return Promise.all(
    parts.map((part) =>
      useAdmin(invocation, part, async (admin) => ({ part, ...(await admin.listMessages(selection)) })),
    ),
  );
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0);
