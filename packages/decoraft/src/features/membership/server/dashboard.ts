/** Shows the members and their groups to operators: in the console, on the command line and in `/metrics`. */
import { compareText } from '../../../toolkit/base/index.js';
import type {
  AnyMachine,
  Dashboard,
  DashboardField,
  DashboardPage,
  DashboardRequest,
  DashboardRow,
  DashboardSubject,
  DashboardTab,
} from '../../../toolkit/dashboard/index.js';
import type { GroupRecord, MemberRecord } from '../records.js';
import type { MembershipState } from '../registry/membership-state.js';

type Page = DashboardPage<AnyMachine>;

const STATE: DashboardField = { title: 'State', type: 'state', tones: { online: 'good', offline: 'warn' } };
const REMOVAL_NOTE = 'A member that has joined without an ID is removed when it goes offline.';

/**
 * Reads the state of this node's replica directly. The queries of the registry return all members at once, and
 * would encode up to 40 MB of metadata for each page.
 */
export function createMembershipDashboard(getState: () => MembershipState): Dashboard<AnyMachine> {
  return {
    title: 'Membership',
    description: `The processes of your application that have joined as members, and their groups. ${REMOVAL_NOTE}`,
    metrics: {
      online: { name: 'decoraft_members_online', help: 'Members that are online.', title: 'Online' },
      offline: {
        name: 'decoraft_members_offline',
        help: 'Members that are offline, and have not left.',
        title: 'Offline',
        tone: 'warn',
      },
    },
    async *survey() {
      // The list is copied, because commands run while the survey pauses.
      const members = [...getState().members.values()];
      for (const member of members) yield toSubject(member);
    },
    page: async (_queries, request) => showPage(getState(), request),
  };
}

function toSubject({ id, isOnline }: MemberRecord): DashboardSubject {
  if (isOnline) return { name: id, values: { online: 1 } };
  const problem = {
    code: 'member-offline',
    tone: 'warn',
    message: 'Offline',
    path: ['members', id],
  } as const;
  return { name: id, values: { offline: 1 }, problems: [problem] };
}

function showPage(state: MembershipState, request: DashboardRequest): Page | undefined {
  const [list = 'members', name, rest] = request.path;
  if (rest !== undefined) return undefined;
  if (name === undefined) return showList(state, list, request);
  const member = list === 'members' && state.members.get(name);
  if (member) return showMember(member);
  const group = list === 'groups' && state.groups.get(name);
  return group ? showGroup(state, group, request) : undefined;
}

/** `decoraft status` reads the counts of the tabs, and the rows of `offline`. */
function showList(state: MembershipState, list: string, request: DashboardRequest): Page | undefined {
  const members = [...state.members.values()];
  const offline = members.filter(({ isOnline }) => !isOnline);
  const tabs: readonly DashboardTab[] = [
    { title: 'Members', path: [], isCurrent: list === 'members', count: members.length },
    {
      title: 'Offline',
      path: ['offline'],
      isCurrent: list === 'offline',
      count: offline.length,
      tone: 'warn',
    },
    { title: 'Groups', path: ['groups'], isCurrent: list === 'groups', count: state.groups.size },
  ];
  if (list === 'members') return { tabs, table: listMembers(members, request) };
  if (list === 'offline')
    return {
      tabs,
      table: { ...listMembers(offline, request), empty: `No member is offline. ${REMOVAL_NOTE}` },
    };
  return list === 'groups' ? { tabs, table: listGroups(state, request) } : undefined;
}

function listMembers(
  members: readonly MemberRecord[],
  request: DashboardRequest,
): NonNullable<Page['table']> {
  const { hasMore, items } = selectRows(
    members,
    ({ address, groups, id }) => [id, address, ...groups],
    request,
  );
  return {
    columns: {
      id: { title: 'Member' },
      state: STATE,
      sinceMs: { title: 'Since', type: 'time' },
      address: { title: 'Address' },
      groups: { title: 'Groups' },
    },
    rows: items.map(toMemberRow),
    hasMore,
    isSearchable: true,
    searchedBy: 'member, address or group',
    empty: 'No members.',
  };
}

function toMemberRow({ address, groups, id, isOnline, sinceMs }: MemberRecord): DashboardRow<AnyMachine> {
  const values = { id, state: isOnline ? 'online' : 'offline', sinceMs, address, groups: groups.join(', ') };
  return { key: id, path: ['members', id], values };
}

function listGroups(state: MembershipState, request: DashboardRequest): NonNullable<Page['table']> {
  const { hasMore, items } = selectRows([...state.groups.values()], ({ name }) => [name], request);
  return {
    columns: {
      name: { title: 'Group' },
      leader: { title: 'Leader' },
      memberCount: { title: 'Members', type: 'count' },
    },
    rows: items.map(({ leader, members, name }) => ({
      key: name,
      path: ['groups', name],
      values: { name, leader, memberCount: members.length },
    })),
    hasMore,
    isSearchable: true,
    empty: 'No groups.',
  };
}

/**
 * Returns the items of one page, sorted by their keys.
 *
 * @param getTexts Returns the key of an item, and further texts that a search compares.
 */
function selectRows<Item>(
  all: readonly Item[],
  getTexts: (item: Item) => readonly [key: string, ...others: string[]],
  { after = '', limit, search }: DashboardRequest,
): { readonly items: readonly Item[]; readonly hasMore: boolean } {
  const getKey = (item: Item): string => getTexts(item)[0];
  const isFound = (text: string): boolean => text.toLowerCase().includes(search.toLowerCase());
  const matching = all.filter((item) => compareText(getKey(item), after) > 0 && getTexts(item).some(isFound));
  const sorted = matching.toSorted((left, right) => compareText(getKey(left), getKey(right)));
  return { items: sorted.slice(0, limit), hasMore: sorted.length > limit };
}

function showGroup(state: MembershipState, group: GroupRecord, request: DashboardRequest): Page {
  const members = group.members.flatMap((id) => state.members.get(id) ?? []);
  return {
    facts: [{ title: 'Leader', value: group.leader ?? 'none' }],
    table: listMembers(members, request),
  };
}

function showMember(member: MemberRecord): Page {
  const { address, groups, id, incarnation, isOnline, metadata, sinceMs, timeoutMs } = member;
  const warning = 'Its keys in rings move to other members. If its process still runs, the member ends.';
  return {
    actions: [{ name: 'remove', title: 'Remove', command: ['leave', id, incarnation], warning }],
    facts: [
      { ...STATE, value: isOnline ? 'online' : 'offline' },
      { title: 'Since', type: 'time', value: sinceMs },
      { title: 'Address', value: address },
      { title: 'Groups', value: groups.join(', ') },
      { title: 'Timeout', type: 'duration', value: timeoutMs },
      { title: 'Incarnation', value: String(incarnation) },
      { title: 'Metadata', type: 'data', value: metadata },
    ],
  };
}
