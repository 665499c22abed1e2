/**
 * # Users and members of the login, for machines
 *
 * `@decoraft/better-auth`: reads the records of Better Auth in access rules, queries and commands. A live query runs
 * again when a record changes that it has read. These functions check no access, and return no secret field.
 * The records stay in the root of a split group, so a class with partitions uses `@decoraft/better-auth/teams` instead.
 *
 * @module
 */
import { type PageRequest, ref } from 'decoraft';
import type { AuthRecord as Stored } from './store/auth-record.machine.js';

/**
 * Stands for the class, of which `ref` and the generator need only these names. Importing the class would copy the
 * store into each release of the user.
 */
// oxlint-disable-next-line typescript/no-extraneous-class
const AuthRecord = class {
  static readonly entities = 'authRecords';
  static readonly partitioned = 'root';
} as unknown as typeof Stored;

export interface User {
  id: string;
  name: string;
  email: string;
  emailVerified: boolean;
  image?: string;
  createdAt: Date;
}

export interface Organization {
  id: string;
  name: string;
  slug: string;
  logo?: string;
  createdAt: Date;
}

/** The membership of one user in one organisation. */
export interface Member {
  id: string;
  userId: string;
  organizationId: string;
  roles: string[];
  createdAt: Date;
}

/** Pass `next` as `after` to read on. The last page has no `next`; other pages may be short. */
export interface RecordPage<Item> {
  items: Item[];
  next: string | undefined;
}

/**
 * Whether a user is a member of an organisation. If you name roles, she must have one of them.
 *
 * @example
 * ```ts
 * static override readonly access: AccessRule<Board> = (caller, key) => isMember(caller.id, key);
 * ```
 */
export function isMember(userId: string, organizationId: string, ...roles: string[]): boolean {
  return getRoles(userId, organizationId).some((role) => roles.length === 0 || roles.includes(role));
}

/** Returns the roles of a user in an organisation; none if she is not a member. */
export function getRoles(userId: string, organizationId: string): string[] {
  const where = { userId, organizationId };
  let page = findMembers(where, { limit: 1 });
  while (page.items.length === 0 && page.next) page = findMembers(where, { limit: 1, after: page.next });
  return page.items[0]?.roles ?? [];
}

/** Returns the members of an organisation, in the order in which they have joined. */
export function listMembers(organizationId: string, page: PageRequest): RecordPage<Member> {
  return findMembers({ organizationId }, page);
}

/** Returns the memberships of a user, in the order in which she has joined. */
export function listMemberships(userId: string, page: PageRequest): RecordPage<Member> {
  return findMembers({ userId }, page);
}

/** Returns a user; `undefined` for an unknown or deleted one. {@link getRecord} also returns additional fields. */
export function getUser(id: string): User | undefined {
  const user = getRecord<User>('user', id);
  if (!user) return undefined;
  const { createdAt, email, emailVerified, image, name } = user;
  return { id, name, email, emailVerified, createdAt, ...(image !== undefined && { image }) };
}

/**
 * Returns an organisation; `undefined` for an unknown or deleted one. {@link getRecord} also returns additional
 * fields.
 */
export function getOrganization(id: string): Organization | undefined {
  const organization = getRecord<Organization>('organization', id);
  if (!organization) return undefined;
  const { createdAt, logo, name, slug } = organization;
  return { id, name, slug, createdAt, ...(logo !== undefined && { logo }) };
}

/**
 * Returns a record of any model, such as `team`, with the type that you name. Fields that are `null` are missing,
 * and arrays and JSON are strings.
 */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- Only the caller has the types of its plug-ins.
export function getRecord<Item>(model: string, id: string): Item | undefined {
  const key = `${model}/${id}`;
  return ref.exists(AuthRecord, key) ? (read(key) as Item) : undefined;
}

/**
 * Returns the records whose fields have all of the given values, the oldest first. See {@link getRecord}.
 *
 * @param where Up to 16 fields that are not secret. `{}` selects nothing.
 * @example
 * ```ts
 * listRecords<{ id: string; email: string }>('invitation', { organizationId, status: 'pending' }, { limit: 50 });
 * ```
 */
export function listRecords<Item>(
  model: string,
  where: Readonly<Record<string, string | number | boolean>>,
  page: PageRequest,
): RecordPage<Item> {
  const intersect = Object.entries(where).map(([field, value]) => [model, field, value] as const);
  const { items, next } = ref.asSystem(AuthRecord).byValue({ ...page, prefix: [model], intersect });
  return { items: items.map(({ entity }) => read(entity) as Item), next };
}

function findMembers(where: Readonly<Record<string, string>>, page: PageRequest): RecordPage<Member> {
  const { items, next } = listRecords<Omit<Member, 'roles'> & { role: string }>('member', where, page);
  const members = items.map(({ createdAt, id, organizationId, role, userId }) => {
    const roles = role.split(',').map((each) => each.trim());
    return { id, userId, organizationId, roles, createdAt };
  });
  return { items: members, next };
}

function read(key: string): unknown {
  const fields = ref.asSystem(AuthRecord, key).readWithoutSecrets();
  return { ...fields, id: String(fields['id']) };
}
