import { escapeControls } from 'decoraft/internal/base';
import { Option } from 'commander';
import {
  compareKeys,
  DEFAULT_GROUP,
  getRootGroup,
  isIndex,
  LIST_KEYS,
  machineId,
  MAX_LISTED_KEYS,
  toJson,
} from 'decoraft/internal/protocol';
import {
  type Chain,
  findLine,
  findStart,
  formatTime,
  openSource,
  type Replay,
  type ReplayedCommand,
  type Span,
} from 'decoraft/internal/features/replay';
import type { Program } from 'decoraft/internal/node';
import { formatValue, selectChoice, toCall } from '../cluster/machines.js';
import { EXIT, type ExitCode, parseText } from '../command.js';
import { formatCount, formatNumber } from '../output.js';
import { createAppLoader, loadApp } from './app.js';
import { addVictimOptions, asksForVictims, findVictims } from './repair/find-victims.js';
import { findDifference } from './compare-builds.js';
import {
  addSelection,
  defineHistoryCommand,
  type Invocation,
  parseIndex,
  parseBeginning,
  UNCOMPARED_RESULTS,
  withReplay,
} from './history-command.js';
import { type ClusterSpan, findSpans, type SpanFlags } from './spans.js';
import { formatInline, recordChanges, shorten } from './state-changes.js';

interface ReplayFlags extends SpanFlags {
  readonly json?: true;
  readonly grep?: string;
  readonly who?: string;
  readonly check?: true;
  readonly ignoreHashes?: true;
  readonly against?: string;
}

type ReplayTask = Invocation<ReplayFlags> & { readonly program: Program };

/** `decoraft history replay`: runs a history through the user's classes. */
export const replayCommand = defineHistoryCommand<ReplayFlags>({
  description:
    'Runs the history of all groups through your own classes, in this process, and changes nothing. Lists the ' +
    'commands with index, time, caller, arguments and result, unless an option selects another task. Ends at ' +
    'the latest state, or where --at or --before says. --group selects one group with all its parts.\n\n' +
    'To debug a command: `node --inspect-brk node_modules/@decoraft/cli/dist/main.js history replay SOURCE --show INDEX`',
  define(command) {
    addSelection(command)
      .option(
        '--from <index|time|release>',
        'Begin with this entry, at this time, or at the switch to a release, such as accounts@2. Default: the oldest.',
        parseBeginning,
      )
      .option(
        '--grep <text>',
        'List only the commands whose line contains this text, ignoring case.',
        parseText,
      )
      .option('--who <id>', 'List only the commands of this principal, and of its timers.', parseText)
      .option('--json', 'List each command as one line of JSON, with complete values.')
      .addOption(
        new Option(
          '--show <index>',
          'Print the commands of an entry, and what they changed. A debugger pauses before it.',
        )
          .argParser(parseIndex)
          .conflicts(['at', 'before', 'from', 'grep', 'who', 'json', 'get', 'check', 'against']),
      )
      .addOption(
        new Option(
          '--get <machine.query...>',
          'Print the result of a query, with arguments as for `decoraft get`.',
        ).conflicts(['from', 'grep', 'who', 'check', 'against']),
      )
      .addOption(
        new Option(
          '--check',
          'Compare the state with every snapshot and every hash that the cluster has logged.',
        ).conflicts(['grep', 'who', 'json', 'against']),
      )
      .addOption(
        new Option('--ignore-hashes', 'Continue after a call that differs from its first run.').conflicts([
          'check',
          'candidate',
          'keys',
          'save',
        ]),
      )
      .addOption(
        new Option(
          '--against <module>',
          'Compare with another build, and name the first command that differs.',
        )
          .argParser(parseText)
          .conflicts(['grep', 'who', 'json']),
      );
    addVictimOptions(command);
    return command;
  },
  async run(invocation) {
    const { options, terminal } = invocation;
    if (asksForVictims(options)) return findVictims(invocation);
    const getProgram = createAppLoader(options.app, terminal.cwd, invocation.signal);
    const spans = await findSpans(invocation, getProgram);
    await warnOfErasures(invocation, spans);
    if (options.ignoreHashes) terminal.printError(UNCOMPARED_RESULTS);
    const run = { ...invocation, program: await getProgram() };
    if (options.show !== undefined) return show(run, spans.at(-1)!.chain, options.show);
    if (options.get) {
      const value = await get(run, spans, options.group ?? DEFAULT_GROUP, options.get);
      return terminal.print(options.json ? toJson(value) : formatValue(value));
    }
    if (options.against !== undefined) return compareBuilds(run, spans, options.against);
    return options.check ? check(run, spans) : list(run, spans);
  },
});

/** A replay must run every entry as it was, so it cannot leave erased data out. */
async function warnOfErasures(
  { from, signal, terminal }: Omit<ReplayTask, 'program'>,
  spans: readonly ClusterSpan[],
): Promise<void> {
  const source = await openSource(from, { signal });
  const { histories } = await source.readHistories(DEFAULT_GROUP);
  // Only `main` tells the line. Without a span of it, the erasures of any cluster may be meant.
  const own = histories.filter(({ clusterId }) => spans.some((span) => span.clusterId === clusterId));
  const lines: string[] = [];
  for (const history of own.length > 0 ? own : histories)
    lines.push(...(await findLine(history, [source])).names);
  for (const { after, chain } of spans) {
    const times = (await source.openErasures?.(chain.group).listTimes(lines)) ?? [];
    if (times.some((timeMs) => timeMs >= findStart(chain, after).timeMs))
      return terminal.printError(
        'This history may show data that has since been erased. Do not keep the output.',
      );
  }
}

/** A data directory has only the parts of its node. Without the others, no build may be approved. */
function assertChildren({ replica }: Replay, spans: readonly Span[]): void {
  for (const { group } of replica.features.ownership.children) getLastSpan(spans, group);
}

function getLastSpan(spans: readonly Span[], group: string): Span {
  const span = spans.findLast(({ chain }) => chain.group === group);
  if (span) return span;
  throw new Error(`the source lacks the part ${group} at that moment; use a backup with all parts`);
}

async function seek(replay: Replay, chain: Chain, index: number): Promise<void> {
  await replay.startAt(findStart(chain, index));
  await replay.runTo(index);
}

function describeSpan({ after, chain, last }: Span): string {
  const entries =
    after < last
      ? `entries ${formatNumber(after + 1)} to ${formatNumber(last)}`
      : `only the state after entry ${formatNumber(last)}`;
  return `${entries} of group ${chain.group}`;
}

async function list(run: ReplayTask, spans: readonly Span[]): Promise<void> {
  const { options, program, terminal } = run;
  const wanted = options.grep?.toLowerCase() ?? '';
  const children: { readonly group: string }[] = [];
  for (const span of spans) {
    const { after, chain, last } = span;
    const root = getRootGroup(chain.group);
    // The same index means another entry in main.
    const place = root === (options.group ?? DEFAULT_GROUP) ? '' : `  (--group ${root})`;
    terminal.printError(`Replaying ${describeSpan(span)}.`);
    await withReplay(run, program, { chain, ignoresDigests: run.options.ignoreHashes }, async (replay) => {
      await seek(replay, chain, after);
      for await (const { commands } of replay.run(last)) {
        for (const command of commands) {
          if (options.who !== undefined && command.principal?.id !== options.who) continue;
          if (wanted && !formatCommand(command, String).toLowerCase().includes(wanted)) continue;
          terminal.print(
            options.json
              ? toJson({ group: chain.group, ...toRecord(command) })
              : formatCommand(command) + place,
          );
        }
      }
      children.push(...replay.replica.features.ownership.children);
    });
  }
  for (const { group } of children) getLastSpan(spans, group);
}

function toRecord({
  index,
  name,
  outcome,
  principal,
  readArgs,
  readResult,
  session,
  time,
}: ReplayedCommand): object {
  const end =
    outcome.kind === 'value'
      ? { result: readResult() }
      : { error: { code: outcome.code, message: outcome.message } };
  return {
    index,
    time: formatTime(time),
    principal: principal?.id,
    roles: principal?.roles,
    session,
    command: name,
    args: readArgs(),
    ...end,
  };
}

/** @param cut Shortens the arguments and the result. */
function formatCommand(command: ReplayedCommand, cut: (text: string) => string = shorten): string {
  const { cause, index, name, outcome, principal, readArgs, readResult, session, time } = command;
  const deferred = principal ? `${cause} of ${principal.id}` : cause;
  const anonymous = session === undefined ? 'operator' : `session ${session}`;
  const caller = cause === 'client' ? (principal?.id ?? anonymous) : deferred;
  const args = readArgs()?.map(formatInline).join(', ') ?? '<invalid>';
  const result = readResult();
  const end =
    outcome.kind === 'error'
      ? ` ✕ ${outcome.message}`
      : result === undefined
        ? ''
        : ` → ${formatInline(result)}`;
  return escapeControls(`${index}  ${formatTime(time)}  ${caller}  ${name}(${cut(args)})${cut(end)}`);
}

function show(run: ReplayTask, chain: Chain, index: number): Promise<void> {
  const { print } = run.terminal;
  if (index > chain.end.index)
    throw new Error(`entry ${index} is not in the history; choose one up to ${chain.end.index}`);
  return withReplay(run, run.program, { chain, ignoresDigests: run.options.ignoreHashes }, async (replay) => {
    await seek(replay, chain, index - 1);
    const listChanges = recordChanges(replay);
    // The next entry is the chosen one: set breakpoints in your machines now, and continue.
    // oxlint-disable-next-line no-debugger
    debugger;
    for await (const { commands } of replay.run(index)) {
      for (const command of commands) print(formatCommand(command, String));
      if (commands.length === 0)
        print(`Entry ${index} has no command: it belongs to Raft or a session, or is a retry.`);
    }
    let count = 0;
    for (const line of listChanges()) print(count++ === 0 ? `\n${line}` : line);
    if (count === 0) print('\nNo field has changed.');
  });
}

/** Continues in the part that holds the key, and lists keys in all parts. */
async function get(
  run: ReplayTask,
  spans: readonly Span[],
  group: string,
  query: readonly string[],
): Promise<unknown> {
  const { chain, last } = getLastSpan(spans, group);
  const [name = '', ...texts] = query;
  const { children, values } = await withReplay(
    run,
    run.program,
    { chain, ignoresDigests: run.options.ignoreHashes },
    async (replay) => {
      await seek(replay, chain, last);
      const choices = replay.listMachines().flatMap(({ name: own, operations, types }) =>
        Array.from(operations.values(), (operation) => ({
          name: `${own}.${operation.name}`,
          machine: { group: chain.group, name: own, types },
          operation,
        })),
      );
      const queries = choices.filter(({ operation }) => operation.kind === 'qry' && !isIndex(operation));
      const { args, key, machine, operation } = toCall(selectChoice(queries, 'qry', name), texts);
      const { machines } = replay.replica;
      const { ownership } = replay.replica.features;
      const route = ownership.findRoute({ machine: machines.translateId(machineId(machine)), key });
      const holder = ownership.children.find((one) => one.group === route);
      if (holder) return { values: [], children: [holder] };
      const value = replay.query(machine, operation, args);
      return { values: [value], children: operation === LIST_KEYS.id ? ownership.children : [] };
    },
  );
  const all: unknown[] = values;
  for (const child of children) all.push(await get(run, spans, child.group, query));
  return all.length === 1 ? all[0] : (all.flat() as string[]).toSorted(compareKeys).slice(0, MAX_LISTED_KEYS);
}

async function check(run: ReplayTask, spans: readonly Span[]): Promise<void> {
  let total = 0;
  for (const span of spans) {
    const { after, chain, last } = span;
    await withReplay(run, run.program, { chain, verifies: true }, async (replay) => {
      await seek(replay, chain, after);
      await replay.runTo(last);
      assertChildren(replay, spans);
      const { comparisons, equalIndex } = replay;
      total += comparisons;
      const result = `${formatCount(comparisons, 'comparison')} with the cluster found no difference up to entry ${formatNumber(equalIndex)}`;
      run.terminal.print(`Replayed ${describeSpan(span)}${comparisons > 0 ? `: ${result}` : ''}.`);
    });
  }
  if (total === 0)
    throw new Error(
      'the history has no later snapshot or hash to compare with; use --against with the build that the cluster ran',
    );
}

async function compareBuilds(run: ReplayTask, spans: readonly Span[], against: string): Promise<ExitCode> {
  const { cwd, print } = run.terminal;
  const other = await loadApp(against, cwd, run.signal);
  for (const span of spans) {
    const { after, chain, last } = span;
    // The comparison of the two builds says more than a digest.
    const options = { chain, ignoresDigests: true };
    const difference = await withReplay(run, run.program, options, (ours) =>
      withReplay({ ...run, showProgress: () => undefined }, other, options, async (theirs) => {
        const found = await findDifference([ours, theirs], findStart(chain, after), last);
        if (!found) assertChildren(ours, spans);
        return found;
      }),
    );
    if (!difference) {
      print(`Both builds give the same results and state for ${describeSpan(span)}.`);
      continue;
    }
    const { commands, index, machines, ordinal } = difference;
    print(
      `The builds first differ at entry ${index}, in ${ordinal < 0 ? `the state of ${machines.join(' and ')}` : 'a result'}.`,
    );
    for (const [at, title] of ['This build:', `${against}:`].entries()) {
      print(title);
      for (const command of ordinal < 0 ? commands[at]! : commands[at]!.slice(ordinal, ordinal + 1))
        print(`  ${formatCommand(command)}`);
    }
    const root = getRootGroup(chain.group);
    print(`See what each changes with --show ${index}${root === DEFAULT_GROUP ? '' : ` --group ${root}`}.`);
    return EXIT.failed;
  }
  return EXIT.done;
}
