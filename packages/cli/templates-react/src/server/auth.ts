import { decoraftAdapter } from '@decoraft/better-auth/server';
import { betterAuth } from 'better-auth';
import { APIError, createAuthMiddleware } from 'better-auth/api';
import { organization } from 'better-auth/plugins';
import type { Cluster } from 'decoraft/client';
import type { SendMail } from './mail.js';

/** The valid links of one user. Each lasts for an hour. */
const MAX_RESET_LINKS = 3;

interface Options {
  origin: string;
  cookieSecret: string;
  sendMail: SendMail | undefined;
}

export type Auth = ReturnType<typeof createAuth>;

/** Better Auth handles accounts, teams and invitations, and keeps them in the cluster. `web.ts` opens its routes. */
export function createAuth(cluster: Cluster, { origin, cookieSecret, sendMail }: Options) {
  return betterAuth({
    baseURL: origin,
    secret: cookieSecret,
    database: decoraftAdapter(cluster),
    emailAndPassword: {
      enabled: true,
      revokeSessionsOnPasswordReset: true,
      async sendResetPassword({ user, token }) {
        // Browsers do not send the part after #, so the token appears in no log of a proxy.
        const text = `Open this link within an hour to choose a new password:\n${origin}/reset#${token}`;
        // Waiting for the mail server would hold up other requests, and reveal that the address has an account.
        sendMail?.({ to: user.email, subject: 'Reset your password', text }).catch(console.error);
      },
    },
    hooks: {
      before: createAuthMiddleware(async ({ path, body, context }) => {
        if (path !== '/request-password-reset') return undefined;
        if (!sendMail)
          throw new APIError('SERVICE_UNAVAILABLE', { message: 'This site cannot send mail yet.' });
        // Any visitor can request a link, and must not flood a mailbox with that.
        const found = await context.internalAdapter.findUserByEmail(String(body?.email));
        const links = await context.adapter.count({
          model: 'verification',
          where: [
            { field: 'value', value: found?.user.id ?? '' },
            { field: 'expiresAt', operator: 'gt', value: new Date() },
          ],
        });
        // The same response as Better Auth's, which does not tell whether the address has an account.
        const message = 'If this email exists in our system, check your email for the reset link';
        return links < MAX_RESET_LINKS ? undefined : { status: true, message };
      }),
    },
    plugins: [
      organization({
        organizationLimit: 20,
        membershipLimit: 100,
        requireEmailVerificationOnInvitation: false,
        // To withdraw a link, invite the same address again.
        cancelPendingInvitationsOnReInvite: true,
      }),
    ],
    telemetry: { enabled: false },
  });
}
