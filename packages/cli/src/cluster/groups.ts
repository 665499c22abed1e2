import type { Cluster } from 'decoraft/client';
import { openPlacement } from 'decoraft/features/placement';
import { getErrorMessage, hasCode } from 'decoraft/internal/base';
import { DEFAULT_GROUP, getRootGroup, isChildGroup } from 'decoraft/internal/protocol';
import { PLACEMENT_NAME } from 'decoraft/internal/features/placement';
import { ClusterAdmin } from 'decoraft/server';
import { EXIT, type ExitCode } from '../command.js';
import { readCredentials } from '../credentials.js';
import { type Invocation, withCluster } from './cluster-command.js';

export type Connection = Pick<Invocation, 'addresses' | 'terminal' | 'timeoutMs'>;

/** Returns the group of `--group`, or else all that clients name. Parts follow their roots. */
export async function listRoots(invocation: Invocation): Promise<readonly string[]> {
  const { group } = invocation;
  return group === undefined ? (await listGroups(invocation)).filter((name) => !isChildGroup(name)) : [group];
}

/** Returns all groups, or the one of `--group` with its parts. */
export async function listGroups(
  invocation: Connection & Pick<Invocation, 'group'>,
): Promise<readonly string[]> {
  const placed = await useAdmin(invocation, DEFAULT_GROUP, async (admin) => {
    const isPlacing = (await admin.survey()).view.machines.some(({ name }) => name === PLACEMENT_NAME);
    return isPlacing ? (await openPlacement(admin).overview()).groups.map(({ name }) => name) : [];
  });
  const { group } = invocation;
  const others = placed.filter((name) => group === undefined || getRootGroup(name) === group);
  return [...new Set([group ?? DEFAULT_GROUP, ...others])];
}

/** Continues after a group that is down, and then returns a failure. */
export async function visit(
  invocation: Invocation,
  groups: readonly string[],
  work: (admin: ClusterAdmin, group: string) => Promise<void>,
): Promise<ExitCode> {
  let exitCode: ExitCode = EXIT.done;
  for (const group of groups) {
    await useAdmin(invocation, group, (admin) => work(admin, group)).catch((thrown: unknown) => {
      if (groups.length === 1 || !hasCode(thrown, 'Unavailable')) throw thrown;
      invocation.terminal.printError(`${group} was left out: ${getErrorMessage(thrown)}`);
      exitCode = EXIT.failed;
    });
  }
  return exitCode;
}

export function useAdmin<Result>(
  { addresses, terminal, timeoutMs }: Connection,
  group: string | undefined,
  work: (admin: ClusterAdmin) => Promise<Result>,
): Promise<Result> {
  const admin = new ClusterAdmin({ ...readCredentials(terminal), addresses, group, timeoutMs });
  return work(admin).finally(() => admin.close());
}

/** Collects records from the groups that `list` returns. Only administrators can list the groups. */
export async function readGroups<Item>(
  invocation: Invocation,
  list: (invocation: Invocation) => Promise<readonly string[]>,
  read: (cluster: Cluster) => Promise<readonly Item[]>,
): Promise<readonly (Item & { readonly group: string })[]> {
  const groups = await list(invocation).catch((thrown: unknown) => {
    if (!hasCode(thrown, 'PermissionDenied')) throw thrown;
    invocation.terminal.printError(
      'Without the role decoraft:admin, this covers only main; pass --group for another.',
    );
    return [DEFAULT_GROUP];
  });
  return withCluster(invocation, async (main) => {
    const items = [];
    for (const group of groups)
      for (const item of await read(main.group(group))) items.push({ ...item, group });
    return items;
  });
}

export function qualify(group: string, name: string | number): string {
  return group === DEFAULT_GROUP ? String(name) : `${name} (--group ${group})`;
}
