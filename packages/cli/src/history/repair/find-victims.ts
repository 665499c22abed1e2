/** `decoraft history replay --candidate` and `--keys`. */
import { type Command, Option } from 'commander';
import type { CorrectedReplay } from 'decoraft/internal/features/repair';
import { compareKeys, getRootGroup, isChildGroup, toJson } from 'decoraft/internal/protocol';
import type { Chain } from 'decoraft/internal/features/replay';
import type { Program } from 'decoraft/internal/node';
import { EXIT, type ExitCode, parseText, UsageError } from '../../command.js';
import { formatCount, formatNumber } from '../../output.js';
import { createAppLoader } from '../app.js';
import { type Invocation, parseRelease } from '../history-command.js';
import { type ClusterSpan, findSpans, type SpanFlags } from '../spans.js';
import { type PlannedGroup, readPlan, type Victim, writePlan } from './plan.js';
import { formatVictims, toRecord, toVictim } from './victims.js';
import { resolveArgument } from '../../paths.js';

interface VictimFlags extends SpanFlags {
  readonly candidate?: true | readonly string[];
  readonly keys?: readonly string[];
  readonly save?: string;
  readonly json?: true;
}

interface Search {
  readonly program: Program;
  /** See `Plan.candidate`. */
  readonly candidate: readonly string[] | undefined;
  readonly keys: ReadonlySet<string> | undefined;
}

const OTHER_TASKS = ['grep', 'who', 'show', 'get', 'check', 'against'];

export function addVictimOptions(command: Command): void {
  command
    .addOption(
      new Option(
        '--candidate [name@release...]',
        'List the keys for which this release would have given another state or result. The name is that of an application or a machine. Without a number, the newest code of the build; without a name, of all machines.',
      ).conflicts(OTHER_TASKS),
    )
    .addOption(
      new Option(
        '--keys <machine/key...>',
        'Only these keys, or with @FILE those of a plan. Without --candidate, compare their latest state with that of --at or --before.',
      ).conflicts(OTHER_TASKS),
    )
    .addOption(
      new Option('--save <file>', 'Write that list as a plan for `decoraft history repair`.')
        .argParser(parseText)
        .conflicts(OTHER_TASKS),
    );
}

export const asksForVictims = ({ candidate, keys, save }: VictimFlags): boolean =>
  (candidate ?? keys ?? save) !== undefined;

/** Exits with 1 if a key differs, unless the list is saved: a rehearsal in CI must fail then. */
export async function findVictims(invocation: Invocation<VictimFlags>): Promise<ExitCode> {
  const { from: source, options, signal, terminal } = invocation;
  const { app, cluster, json, save } = options;
  const candidate = options.candidate === true ? [] : options.candidate;
  const keys = options.keys && new Set(options.keys.flatMap((text) => expandKeys(text, terminal.cwd)));
  const getProgram = createAppLoader(app, terminal.cwd, signal);
  // This refuses a moment that the source lacks. As the beginning of a replay, it would stand for the oldest
  // state.
  if (!candidate) await findSpans(invocation, getProgram);
  const spans = await findSpans({ ...invocation, options: selectEntries(options) }, getProgram);
  const search = { program: await getProgram(), candidate, keys };
  const groups: PlannedGroup[] = [];
  for (const root of spans.filter(({ chain }) => !isChildGroup(chain.group))) {
    const parts = spans.filter(({ chain }) => getRootGroup(chain.group) === root.chain.group);
    await withCorrectedReplay(invocation, search, root.chain, async (replay) => {
      if (replay.code.length > 0) groups.push(await searchGroup(invocation, replay, root, parts));
    });
  }
  assertKnownMachines(search, groups);
  const victims = groups.flatMap((group) => group.victims);
  const lines = json ? victims.map((victim) => toJson(toRecord(victim))) : formatVictims(victims);
  for (const line of lines) terminal.print(line);
  const printSummary = json ? terminal.printError : terminal.print;
  printSummary(
    victims.length > 0 ? `${formatCount(victims.length, 'key differs', 'keys differ')}.` : 'No key differs.',
  );
  if (save === undefined) return victims.length > 0 ? EXIT.failed : EXIT.done;
  writePlan(resolveArgument(terminal.cwd, save), { source, app, cluster, candidate, groups });
  const flags = candidate ? '--force --catch-up' : '--force';
  printSummary(
    `Saved the list. \`decoraft history repair ${save}\` previews the repair; add ${flags} to apply it.`,
  );
  return EXIT.done;
}

export async function withCorrectedReplay(
  { createTemporaryDirectory, showProgress, signal }: Invocation<object>,
  { candidate, keys, program }: Search,
  root: Chain,
  work: (replay: CorrectedReplay) => Promise<void>,
): Promise<void> {
  const replay = await program.openCorrectedReplay({
    root,
    releases: candidate && parseCandidate(candidate),
    keys,
    signal,
    createDirectory: createTemporaryDirectory,
    onProgress: showProgress,
  });
  try {
    await work(replay);
  } finally {
    await replay.close();
  }
}

function parseCandidate(texts: readonly string[]): ReadonlyMap<string, number | undefined> {
  return new Map(
    texts.map((text) => {
      const parsed = parseRelease(text);
      return [parsed?.machine ?? text, parsed?.release];
    }),
  );
}

function expandKeys(text: string, cwd: string): readonly string[] {
  if (!text.startsWith('@')) return [text];
  return readPlan(resolveArgument(cwd, text.slice(1))).groups.flatMap(({ victims }) =>
    victims.map(({ name }) => name),
  );
}

/** The state of a moment is that of a candidate that runs nothing from then on. */
function selectEntries(options: VictimFlags): SpanFlags {
  const { at, before, candidate, cluster, from, group, keys, save } = options;
  // From the oldest entry on, a repair would also undo all that earlier releases did differently on purpose.
  if (candidate && save !== undefined && from === undefined)
    throw new UsageError(
      'a plan needs the beginning of the damage; pass the bad release, as in --from accounts@2',
    );
  if (candidate) return options;
  if (keys && from === undefined && (at ?? before))
    return { cluster, group, from: at ? new Date(+at + 1) : before };
  throw new UsageError('pass either --candidate, or --keys with a moment: --at TIME or --before INDEX');
}

async function searchGroup(
  { options, terminal }: Invocation<VictimFlags>,
  replay: CorrectedReplay,
  root: ClusterSpan,
  parts: readonly ClusterSpan[],
): Promise<PlannedGroup> {
  const { group } = root.chain;
  const { code } = replay;
  const releases = [...new Set(code.map(({ application, release }) => `${application}@${release}`))].join(
    ', ',
  );
  const through = options.candidate ? ` through ${releases}` : '';
  terminal.printError(`Replaying group ${group} from entry ${formatNumber(root.after + 1)}${through}.`);
  await replay.advance(parts);
  const [missing] = replay.missingParts;
  if (missing !== undefined)
    throw new Error(
      `the source lacks the part ${missing}; use a backup with all parts, or retry if a split has just ended`,
    );
  for (const part of replay.lateParts)
    terminal.printError(
      `The history of ${part} begins after its split. The list lacks any damage in between.`,
    );
  const victims: Victim[] = [];
  for await (const difference of replay.compare()) victims.push(toVictim(difference));
  terminal.printError(`Compared ${formatCount(replay.keyCount, 'key')} of group ${group}.`);
  return {
    group,
    clusterId: root.clusterId,
    beginnings: Object.fromEntries(parts.map(({ after, chain }) => [chain.group, after])),
    code,
    victims: victims.toSorted((one, other) => compareKeys(one.name, other.name)),
  };
}

/** A misspelt name must not look like a release without victims. */
function assertKnownMachines({ candidate = [], keys }: Search, groups: readonly PlannedGroup[]): void {
  const known = groups.flatMap(({ code }) => code.map(({ machine }) => machine));
  const applications = groups.flatMap(({ code }) => code.map(({ application }) => application));
  const unknown =
    [...parseCandidate(candidate).keys()].find((name) => ![...known, ...applications].includes(name)) ??
    [...(keys ?? [])].find((key) => !known.some((name) => `${key}/`.startsWith(`${name}/`)));
  if (unknown === undefined) return;
  throw new UsageError(
    `${unknown} names none of your machines or applications; see \`decoraft status\`. Workflows and collections are not compared`,
  );
}
