import type { BetterAuthPlugin } from 'better-auth';
import { createAuthEndpoint } from 'better-auth/api';
import type { Invitation, Organization } from 'better-auth/plugins';

/** A body may have any JSON, and `String()` throws for some objects. */
export const toText = (value: unknown) => (typeof value === 'string' ? value : '');

/** Tells the holder of a link whether it still works, before she fills in a form. She needs no login for that. */
export const links = {
  id: 'links',
  endpoints: {
    checkResetLink: createAuthEndpoint('/links/reset', { method: 'POST' }, async ({ body, context }) => {
      const link = await context.internalAdapter.findVerificationValue(
        `reset-password:${toText(body?.token)}`,
      );
      return { isValid: link !== null && link.expiresAt > new Date() };
    }),

    readInvitation: createAuthEndpoint('/links/invitation', { method: 'POST' }, async ({ body, context }) => {
      const find = <Item>(model: string, id: string) =>
        context.adapter.findOne<Item>({ model, where: [{ field: 'id', value: id }] });
      const invitation = await find<Invitation>('invitation', toText(body?.id));
      if (invitation?.status !== 'pending' || invitation.expiresAt < new Date()) return null;
      const team = await find<Organization>('organization', invitation.organizationId);
      return team && { id: invitation.id, email: invitation.email, teamName: team.name };
    }),
  },
} satisfies BetterAuthPlugin;
