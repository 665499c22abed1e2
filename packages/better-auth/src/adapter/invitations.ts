/**
 * An invitation ends with the right of its sender to send it. Better Auth only checks that right at the sending, so an
 * owner could invite a second account of her own, and return through it after her removal.
 *
 * The adapter checks the sender whenever a request reads an invitation. Cancelling invitations at a removal would miss
 * those that are being written at that moment.
 */
import { tryGetCurrentAuthEndpointContext } from '@better-auth/core/context';
import type { DBAdapter, GenericEndpointContext } from 'better-auth';
import { hasPermission, type Invitation, type Member } from 'better-auth/plugins/organization';

/** The fields that the plug-in `admin` adds to a user. */
interface Ban {
  banned?: boolean | null;
  banExpires?: Date | null;
}

/** Returns an adapter that hides the pending invitations which their senders could no longer send. */
export function withoutEndedInvitations(adapter: DBAdapter): DBAdapter {
  return {
    ...adapter,
    async findOne<Item>(search: Parameters<DBAdapter['findOne']>[0]) {
      const found = await adapter.findOne<Item>(search);
      const isHidden = search.model === 'invitation' && found && (await hasEnded(adapter, found));
      return isHidden ? null : found;
    },
    async findMany<Item>(search: Parameters<DBAdapter['findMany']>[0]) {
      const found = await adapter.findMany<Item>(search);
      if (search.model !== 'invitation') return found;
      // A list usually has many invitations of the same sender.
      const verdicts = new Map<string, boolean>();
      const valid: Item[] = [];
      for (const item of found) {
        const { inviterId, organizationId, role, status } = item as Partial<Invitation>;
        const key = JSON.stringify([inviterId, organizationId, role, status]);
        if (!verdicts.has(key)) verdicts.set(key, await hasEnded(adapter, item as Partial<Invitation>));
        if (!verdicts.get(key)) valid.push(item);
      }
      return valid;
    },
  };
}

async function hasEnded(adapter: DBAdapter, invitation: Partial<Invitation>): Promise<boolean> {
  const { inviterId, organizationId, role = '', status } = invitation;
  const request = tryGetCurrentAuthEndpointContext() as GenericEndpointContext | undefined;
  const options = request?.context.getPlugin('organization')?.options;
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
