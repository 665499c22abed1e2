import { Option } from 'commander';
import { escapeControls } from 'decoraft/internal/base';
import type { MessageList, MessageSelection } from 'decoraft/internal/protocol';
import type { MessageRecord } from 'decoraft/server';
import { type ExitCode, UsageError } from '../command.js';
import { formatNumber } from '../output.js';
import { defineClusterCommand, type Invocation } from './cluster-command.js';
import { listGroups, visit } from './groups.js';

type Filter = Omit<MessageSelection, 'state'>;
type State = MessageSelection['state'];

const NOUNS = { failed: 'dead letter', waiting: 'waiting message', running: 'running range' } as const;

export const messagesCommand = defineClusterCommand({
  description:
    'Lists the messages and timers that have failed or wait, and the running ranges of sendEach, in all groups ' +
    'and their parts. With an ID such as main/12, shows one in full. Exits with 1 if a group does not respond.',
  define: (command) =>
    command
      .argument('[id]')
      .option('--command <name>', 'Only those for this machine, or machine.method.')
      .option('--key <key>', 'Only those for this entity, or for this range as the list shows it.')
      .option('--waiting', 'Only those that wait. Without it, a change only affects dead letters.')
      .addOption(
        new Option('--running', 'Only the running ranges. With --discard, cancels them.').conflicts(
          'waiting',
        ),
      )
      .option('--retry', 'Run the selected messages again.')
      .option('--discard', 'Delete the selected messages for good.')
      .option('--all', 'Confirms a change without an ID, a command or a key.'),
  async run(invocation) {
    const { options, positionals } = invocation;
    const { group, ...range } = parseId(positionals[0]);
    const { command, key } = options;
    const filter = {
      ...range,
      ...(command !== undefined && { command }),
      ...(key !== undefined && { key }),
    } as Filter;
    const action = parseAction(options, filter);
    const groups = group === undefined ? await listGroups(invocation) : [group];
    if (!action) return show(invocation, groups, filter);
    const state = findState(options) ?? 'failed';
    let count = 0;
    const exitCode = await visit(invocation, groups, async (admin) => {
      count += await admin.resolveMessages(action, { ...filter, state });
    });
    if (group !== undefined && count === 0)
      throw new UsageError(`${positionals[0]} is not a ${NOUNS[state]}; list them again, because IDs change`);
    const done = action === 'retry' ? 'Retried' : 'Discarded';
    invocation.report({ action, count }, [`${done} ${describeCount(state, count)}.`]);
    return exitCode;
  },
});

function findState(options: Invocation['options']): State | undefined {
  return (['waiting', 'running'] as const).find((state) => options[state]);
}

function parseId(id: string | undefined): { group?: string; from?: number; to?: number } {
  if (id === undefined) return {};
  const [, group, number] = /^(.+)\/(\d{1,15})$/.exec(id) ?? [];
  if (group) return { group, from: Number(number), to: Number(number) };
  throw new UsageError(`${id} is not the ID of a message; copy one from the list, such as main/12`);
}

function parseAction(options: Invocation['options'], filter: Filter): 'retry' | 'discard' | undefined {
  const [action, other] = (['retry', 'discard'] as const).filter((name) => options[name]);
  if (other) throw new UsageError('pass either --retry or --discard');
  if (action && !options['all'] && Object.keys(filter).length === 0)
    throw new UsageError(`--${action} needs an ID, --command, --key or --all`);
  return action;
}

async function show(invocation: Invocation, groups: readonly string[], filter: Filter): Promise<ExitCode> {
  const only = findState(invocation.options);
  const states: readonly State[] = only ? [only] : ['failed', 'waiting', 'running'];
  const lists: (MessageList & { group: string; state: State })[] = [];
  const exitCode = await visit(invocation, groups, async (admin, group) => {
    for (const state of states) {
      const list = await admin.listMessages({ ...filter, state });
      if (list.count > 0 || list.dropped) lists.push({ group, state, ...list });
    }
  });
  const lines = lists.flatMap(({ count, dropped = [], group, records, state }) => [
    `${group}: ${describeCount(state, count)}${count > records.length ? `; the first ${records.length}` : ''}`,
    ...records.flatMap((record) => describeRecord(group, record)),
    ...dropped.map(
      (each) => `${group}: ${each.command} has dropped ${formatNumber(each.count)} for missing entities`,
    ),
  ]);
  invocation.report(lists, lines.length > 0 ? lines : ['No message matches.']);
  return exitCode;
}

function describeCount(state: State, count: number): string {
  return `${formatNumber(count)} ${NOUNS[state]}${count === 1 ? '' : 's'}`;
}

function describeRecord(group: string, record: MessageRecord): readonly string[] {
  const { args, command, error, id, key, kind, reached, sender, timeMs } = record;
  const isRange = reached !== undefined;
  const receiver = isRange ? `each of ${key}: ${formatNumber(reached)} reached` : `the key ${key}`;
  const withoutError = isRange ? 'in progress' : 'not tried since the restart';
  return [
    `  ${group}/${id}  ${new Date(timeMs).toISOString()}  ${kind} from ${sender}`,
    `    ${command}(${args})${key === undefined ? '' : ` for ${receiver}`}`,
    `    ${error ? `${error.code}: ${error.message}` : withoutError}`,
  ].map(escapeControls);
}
