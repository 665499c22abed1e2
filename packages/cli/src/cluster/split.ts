/** `decoraft group split`: one split, or as many as a number of parts needs. */
import { InvalidArgumentError } from 'commander';
import { DecoraftError } from 'decoraft/client';
import { openPlacement } from 'decoraft/features/placement';
import { sleep, systemClock } from 'decoraft/internal/base';
import { describeShare, getSlots, type GroupOverview, listParts } from 'decoraft/internal/features/placement';
import { DEFAULT_GROUP, getRootGroup, isChildGroup, MAX_SPLIT_PARTS } from 'decoraft/internal/protocol';
import type { ClusterAdmin } from 'decoraft/server';
import { UsageError } from '../command.js';
import { createInterruptSignal } from '../output.js';
import { defineClusterCommand, type Invocation } from './cluster-command.js';
import { useAdmin } from './groups.js';
import { withAdmin } from './members.js';
import { NEXT_STEPS } from './placement.js';

const POLL_MS = 500;
/** `main` counts towards the limit, although it keeps no entities. */
const MAX_PARTS = MAX_SPLIT_PARTS - 1;
const SEE_SPLIT = 'Repeat the command only with --parts: without it, each run splits once more.';

type Groups = readonly GroupOverview[];

interface Splitting {
  readonly admin: ClusterAdmin;
  readonly invocation: Invocation;
  readonly interrupted: AbortSignal;
}

interface Result {
  /** The group that has given entities away. */
  readonly split: string;
  readonly created: readonly string[];
  readonly groups: Groups;
}

export const splitCommand = defineClusterCommand({
  description:
    'Moves half of the entities of a group to a new placed group while clients continue, and returns when that ' +
    'group serves them. With --parts, it does so until the entities are in that many groups, and is safe to repeat. ' +
    'Groups never merge. After the timeout of one split or Ctrl+C, the cluster finishes that split by itself.',
  define: (command) =>
    command
      .argument(
        '<name>',
        '`main`, a placed group, or the name of its entities: halves its largest part. `rooms--2` halves that part.',
      )
      .option(
        '--parts <count>',
        'The number of parts in the end. A power of two gives equal parts.',
        parseParts,
      ),
  nextSteps: {
    ...NEXT_STEPS,
    Cancelled: SEE_SPLIT,
    DeadlineExceeded: SEE_SPLIT,
    Indeterminate: SEE_SPLIT,
    Unavailable: SEE_SPLIT,
  },
  run: withAdmin(async (admin, invocation) => {
    const {
      options,
      positionals: [name = ''],
      report,
      terminal,
    } = invocation;
    const count = options['parts'] as number | undefined;
    const splitting = { admin, invocation, interrupted: createInterruptSignal(terminal) };
    const { created, groups, split } = await (count === undefined
      ? splitOnce(splitting, name)
      : splitInto(splitting, name, count));
    const parts = listParts(groups, getRootGroup(split));
    const lines = parts.map((part) => `${part} holds ${describeShare(groups, part) || '100 %'} of the keys.`);
    report({ split, created }, lines);
  }),
});

function parseParts(text: string): number {
  const count = Number(text);
  if (Number.isInteger(count) && count >= 1 && count <= MAX_PARTS) return count;
  throw new InvalidArgumentError(`It must be a whole number from 1 to ${MAX_PARTS}.`);
}

async function splitOnce(splitting: Splitting, name: string): Promise<Result> {
  const created = await openPlacement(splitting.admin).startSplit(name);
  const groups = await waitForParts(splitting, created);
  const { parent } = groups.find((group) => group.name === created[0])!.split!;
  return { split: parent, created, groups };
}

/** Counts the parts before each split, so it continues the work of a run that was interrupted. */
async function splitInto(splitting: Splitting, name: string, count: number): Promise<Result> {
  const { admin, interrupted, invocation } = splitting;
  let { groups } = await openPlacement(admin).overview();
  const root = await findRoot(invocation, groups, name);
  const created: string[] = [];
  for (;;) {
    const unfinished = groups.filter(
      (group) => getRootGroup(group.name) === root && group.split?.isDone === false,
    );
    if (unfinished.length > 0)
      groups = await waitForParts(
        splitting,
        unfinished.map((group) => group.name),
      );
    else if (countParts(groups, root) >= count) return { split: root, created, groups };
    else if (interrupted.aborted)
      throw new DecoraftError('Cancelled', `stopped before ${root} had ${count} parts`);
    else {
      const result = await splitOnce(splitting, name);
      created.push(...result.created);
      groups = result.groups;
    }
  }
}

/** Counts the groups that hold keys. */
function countParts(groups: Groups, root: string): number {
  const ranges = listParts(groups, root).map((part) => getSlots(groups, part));
  return ranges.filter(({ from, to }) => to > from).length;
}

/** Returns the group with this name, or the only one with a machine of this name. */
async function findRoot(invocation: Invocation, groups: Groups, name: string): Promise<string> {
  if (isChildGroup(name))
    throw new UsageError(
      `--parts counts all parts of ${getRootGroup(name)}, so name that group instead of ${name}`,
    );
  const roots = [DEFAULT_GROUP, ...groups.map((group) => group.name).filter((each) => !isChildGroup(each))];
  if (roots.includes(name)) return name;
  const found: string[] = [];
  for (const root of roots) {
    const { view } = await useAdmin(invocation, root, (admin) => admin.survey());
    if (view.machines.some((machine) => machine.name === name)) found.push(root);
  }
  if (found.length === 1) return found[0]!;
  const candidates = (found.length > 0 ? found : roots).join(', ');
  throw new UsageError(
    `${found.length} groups have the entities ${name}; name one of these groups: ${candidates}`,
  );
}

/** Returns all groups as soon as the named ones serve their keys. */
async function waitForParts(
  { admin, interrupted, invocation }: Splitting,
  names: readonly string[],
): Promise<Groups> {
  const endMs = systemClock.monotonicMs() + invocation.timeoutMs;
  const what = `${names.join(' and ')} to receive the entities`;
  invocation.terminal.printError(`Waiting for ${what}.`);
  for (; !interrupted.aborted; await sleep(systemClock, POLL_MS, interrupted)) {
    const { groups } = await openPlacement(admin).overview();
    const done = groups.filter((group) => names.includes(group.name) && group.split?.isDone);
    if (done.length === names.length) return groups;
    if (systemClock.monotonicMs() >= endMs)
      throw new DecoraftError('DeadlineExceeded', `timed out waiting for ${what}; the split continues`);
  }
  throw new DecoraftError('Cancelled', `stopped waiting for ${what}; the split continues`);
}
