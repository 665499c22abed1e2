/**
 * An invitation ends with the right of its sender to send it. Better Auth only checks that right at the sending, so an
 * owner could invite a second account of her own, and return through it after her removal.
 *
 * The adapter checks the sender whenever a request reads an invitation. Cancelling invitations at a removal would miss
 * those that are being written at that moment.
 *
 * An invitation also ends when its recipient joins through another one, so that she keeps no link for after her removal.
 */
import { tryGetCurrentAuthEndpointContext } from '@better-auth/core/context';
import type { DBAdapter, GenericEndpointContext, User } from 'better-auth';
import { hasPermission, type Invitation, type Member } from 'better-auth/plugins/organization';

/** The fields that the plug-in `admin` adds to a user. */
interface Ban {
  banned?: boolean | null;
  banExpires?: Date | null;
}

/** Returns an adapter that deletes the invitations which have ended, instead of returning them. */
export function withoutEndedInvitations(adapter: DBAdapter): DBAdapter {
  return {
    ...adapter,
    async findOne<Item>(search: Parameters<DBAdapter['findOne']>[0]) {
      const found = await adapter.findOne<Item>(search);
      if (search.model !== 'invitation' || !found) return found;
      return (await deleteEnded(adapter, [found]))[0] ?? null;
    },
    async findMany<Item>(search: Parameters<DBAdapter['findMany']>[0]) {
      const found = await adapter.findMany<Item>(search);
      return search.model === 'invitation' ? deleteEnded(adapter, found) : found;
    },
    async create(creation) {
      const created: unknown = await adapter.create(creation);
      if (creation.model === 'member' && findOptions()) await deleteInvitationsTo(adapter, created as Member);
      return created as never;
    },
  };
}

/** Returns the others. An invitation that was only hidden could not be withdrawn, and would return with a promotion. */
async function deleteEnded<Item>(adapter: DBAdapter, invitations: readonly Item[]): Promise<Item[]> {
  // A list usually has many invitations of the same sender.
  const verdicts = new Map<string, boolean>();
  const valid: Item[] = [];
  for (const item of invitations) {
    const invitation = item as Partial<Invitation>;
    const { id, inviterId, organizationId, role, status } = invitation;
    const key = JSON.stringify([inviterId, organizationId, role, status]);
    if (!verdicts.has(key)) verdicts.set(key, await hasEnded(adapter, invitation));
    if (!verdicts.get(key)) valid.push(item);
    else if (id) await adapter.delete({ model: 'invitation', where: [{ field: 'id', value: id }] });
  }
  return valid;
}

async function deleteInvitationsTo(adapter: DBAdapter, { organizationId, userId }: Member): Promise<void> {
  const user = await adapter.findOne<User>({ model: 'user', where: [{ field: 'id', value: userId }] });
  if (!user) return;
  const where = [
    { field: 'organizationId', value: organizationId },
    { field: 'email', value: user.email.toLowerCase() },
    { field: 'status', value: 'pending' },
  ];
  await adapter.deleteMany({ model: 'invitation', where });
}

const findRequest = () => tryGetCurrentAuthEndpointContext() as GenericEndpointContext | undefined;

/** Returns the options of the plug-in `organization`, if a request of an application with that plug-in is running. */
const findOptions = () => findRequest()?.context.getPlugin('organization')?.options;

async function hasEnded(adapter: DBAdapter, invitation: Partial<Invitation>): Promise<boolean> {
  const { inviterId, organizationId, role = '', status } = invitation;
  const request = findRequest();
  const options = findOptions();
  if (!request || !options || status !== 'pending' || !inviterId || !organizationId) return false;
  const [sender, user] = await Promise.all([
    adapter.findOne<Member>({
      model: 'member',
      where: [
        { field: 'userId', value: inviterId },
        { field: 'organizationId', value: organizationId },
      ],
    }),
    adapter.findOne<Ban>({ model: 'user', where: [{ field: 'id', value: inviterId }] }),
  ]);
  if (!sender || !user || isBanned(user)) return true;
  // Only an owner may invite an owner.
  const { creatorRole = 'owner' } = options;
  if (hasRole(role, creatorRole) && !hasRole(sender.role, creatorRole)) return true;
  const permissions = { invitation: ['create'] };
  return !(await hasPermission({ role: sender.role, options, organizationId, permissions }, request));
}

function isBanned({ banExpires, banned }: Ban): boolean {
  return banned === true && !(banExpires && banExpires.getTime() < Date.now());
}

/** @param roles A list with commas. */
function hasRole(roles: string, role: string): boolean {
  return roles.split(',').some((each) => each.trim() === role);
}
