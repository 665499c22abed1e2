/** Adds the groups that only other nodes host, so that every console covers the whole cluster. */
import { type GroupRecord, type NodeRecord, RELAYED_READS } from '../src/features/console/records.js';
import type { DashboardRecord } from '../src/toolkit/dashboard/index.js';
import { decodeValue, encodeValue } from '../src/toolkit/rpc/index.js';
import type { Connection } from './connection.js';
import { settle, usePoll } from './hooks.js';
import { isUp } from './views/groups.js';

const POLL_MS = 3_000;

interface RemoteGroup {
  readonly host: string;
  readonly group: GroupRecord;
  readonly dashboards: readonly DashboardRecord[];
}

/** Returns a connection whose reads go to another node. */
export function readFrom(connection: Connection, host: string): Connection {
  const { cluster, dashboardService, service } = connection;
  const redirect = <Client extends object>(client: Client, reads: readonly string[]): Client =>
    new Proxy(client, {
      get:
        (_, method: string) =>
        (...args: unknown[]): unknown =>
          reads.includes(method)
            ? service.readFrom(host, method, encodeValue(args)).then((bytes) => decodeValue(bytes))
            : Reflect.apply(Reflect.get(client, method) as () => unknown, client, args),
    });
  return {
    cluster,
    service: redirect(service, RELAYED_READS.console),
    dashboardService: redirect(dashboardService, RELAYED_READS.dashboards),
  };
}

async function readGroups(connection: Connection, host: string): Promise<readonly RemoteGroup[]> {
  const { dashboardService, service } = readFrom(connection, host);
  const [{ groups }, all] = await Promise.all([service.overview(), dashboardService.list()]);
  return groups.map((group) => ({
    host,
    group,
    dashboards: all.filter((each) => each.group === group.name),
  }));
}

/** Polls this node and the others. `hosts` has the node that serves each group that is not here. */
export function useAllGroups(connection: Connection) {
  const overview = usePoll(() => connection.service.overview());
  const local = usePoll(() => connection.dashboardService.list());
  const own = overview.value;
  const members = own?.placesGroups ? own.groups[0]!.members : [];
  const ids = members.filter((member) => isUp(member) && member.id !== own?.id).map(({ id }) => id);
  const readAll = () => Promise.all(ids.map((id) => settle(readGroups(connection, id))));
  const { value: replies = [] } = usePoll(readAll, [ids.join()], POLL_MS);
  const byName = new Map<string, RemoteGroup>();
  for (const each of replies.flatMap(({ value = [] }) => value))
    if (!byName.has(each.group.name) || each.group.leader === each.host) byName.set(each.group.name, each);
  for (const { name } of own?.groups ?? []) byName.delete(name);
  const remote = [...byName.values()];
  const node: NodeRecord | undefined = own && {
    ...own,
    groups: [...own.groups, ...remote.map(({ group }) => group)],
  };
  return {
    overview: { ...overview, value: node },
    dashboards: {
      value: local.value?.concat(remote.flatMap(({ dashboards }) => dashboards)),
      error: local.error ?? replies.find(({ error }) => error)?.error,
    },
    hosts: new Map(remote.map(({ group, host }) => [group.name, host])),
  };
}
