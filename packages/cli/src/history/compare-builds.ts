import type { Outcome } from 'decoraft/internal/protocol';
import type { Replay, ReplayedCommand, Start } from 'decoraft/internal/features/replay';

/** Hashing costs as much as a snapshot, so one pass compares the states only this often. */
const COMPARISONS_PER_PASS = 16;

/** The first entry at which two builds differ. */
export interface BuildDifference {
  readonly index: number;
  /** The commands of the entry in each build. */
  readonly commands: readonly [readonly ReplayedCommand[], readonly ReplayedCommand[]];
  /** The position in `commands` of the first other result; -1 if only the state differs. */
  readonly ordinal: number;
  /** The names of the machines whose state differs after the entry. */
  readonly machines: readonly string[];
}

type Builds = readonly [Replay, Replay];

/**
 * Runs two builds side by side, and compares the result of every command. A difference of state is narrowed
 * down in further passes. A difference that disappears between two comparisons is not found.
 */
export async function findDifference(
  builds: Builds,
  start: Start,
  last: number,
): Promise<BuildDifference | undefined> {
  let pass = await compareBetween(builds, start, start.index, last);
  while (pass.difference && pass.difference.index > pass.equalIndex + 1) {
    const narrower = await compareBetween(builds, start, pass.equalIndex, pass.difference.index);
    // A build that is not deterministic may not repeat the difference.
    if (!narrower.difference) break;
    pass = narrower;
  }
  return pass.difference;
}

async function compareBetween(
  [one, other]: Builds,
  start: Start,
  first: number,
  last: number,
): Promise<{ readonly equalIndex: number; readonly difference?: BuildDifference }> {
  for (const replay of [one, other]) {
    await replay.startAt(start);
    await replay.runTo(first);
  }
  const interval = Math.ceil((last - first) / COMPARISONS_PER_PASS);
  const otherEntries = other.run(last);
  let equalIndex = first;
  for await (const { commands, index } of one.run(last)) {
    const next = await otherEntries.next();
    const others = next.done ? [] : next.value.commands;
    const longer = commands.length < others.length ? others : commands;
    const ordinal = longer.findIndex((_, at) => !areEqual(commands[at]?.outcome, others[at]?.outcome));
    if (ordinal < 0 && index < last && index - equalIndex < interval) continue;
    const machines = one.findDifferent(await one.hashes(), await other.hashes());
    if (ordinal >= 0 || machines.length > 0)
      return { equalIndex, difference: { index, commands: [commands, others], ordinal, machines } };
    equalIndex = index;
  }
  return { equalIndex };
}

/** Like replicas, compares errors only by their codes. */
function areEqual(one: Outcome | undefined, other: Outcome | undefined): boolean {
  if (one?.kind === 'value' && other?.kind === 'value') return Buffer.compare(one.value, other.value) === 0;
  return one?.kind === 'error' && other?.kind === 'error' && one.code === other.code;
}
