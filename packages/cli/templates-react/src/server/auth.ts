import { decoraftAdapter } from '@decoraft/better-auth/server';
import { betterAuth, type GenericEndpointContext } from 'better-auth';
import { APIError, createAuthMiddleware } from 'better-auth/api';
import { organization } from 'better-auth/plugins';
import type { Cluster } from 'decoraft/client';
import type { SendMail } from './mail.js';

/** The valid links of one user. Each lasts for an hour. */
const MAX_RESET_LINKS = 3;
/** All fields of a new user, as JSON. All sign-ups share one quota, which long names would fill. */
const MAX_USER_LENGTH = 600;

interface Options {
  origin: string;
  cookieSecret: string;
  sendMail: SendMail | undefined;
}

export type Auth = ReturnType<typeof createAuth>;

/** Better Auth handles accounts, teams and invitations, and keeps them in the cluster. `web.ts` opens its routes. */
export function createAuth(cluster: Cluster, { origin, cookieSecret, sendMail }: Options) {
  const auth = betterAuth({
    baseURL: origin,
    secret: cookieSecret,
    database: decoraftAdapter(cluster),
    // No user can choose her role. guide/login.md shows how to make an admin in the console.
    user: { additionalFields: { role: { type: 'string', defaultValue: 'user', input: false } } },
    emailAndPassword: {
      enabled: true,
      revokeSessionsOnPasswordReset: true,
      async sendResetPassword({ user, token }) {
        // Browsers do not send the part after #, so the token appears in no log of a proxy.
        const text = `Open this link within an hour to choose a new password:\n${origin}/reset#${token}`;
        // Waiting for the mail server would hold up other requests, and reveal that the address has an account.
        sendMail?.({ to: user.email, subject: 'Reset your password', text }).catch(console.error);
      },
      // Her other links end too.
      async onPasswordReset({ user }): Promise<void> {
        const { adapter } = await auth.$context;
        await adapter.deleteMany({ model: 'verification', where: [{ field: 'value', value: user.id }] });
      },
    },
    hooks: {
      before: createAuthMiddleware(async (request) => {
        if (request.path === '/sign-out') await deleteSession(request);
        if (request.path !== '/request-password-reset') return undefined;
        if (!sendMail)
          throw new APIError('SERVICE_UNAVAILABLE', { message: 'This site cannot send mail yet.' });
        // The same response as Better Auth's, which does not tell whether the address has an account.
        const message = 'If this email exists in our system, check your email for the reset link';
        return (await countResetLinks(request)) < MAX_RESET_LINKS ? undefined : { status: true, message };
      }),
    },
    databaseHooks: { user: { create: { before: checkLength } } },
    rateLimit: { customRules: { '/sign-up/email': { window: 3_600, max: 30 } } },
    // One household may choose any address of such a network.
    advanced: { ipAddress: { ipv6Subnet: 56 } },
    logger: { log: logSparingly },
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
  return auth;
}

/** Better Auth would report a logout as done even if it has failed. This lets the request fail instead. */
async function deleteSession({ context, getSignedCookie }: GenericEndpointContext): Promise<void> {
  const token = await getSignedCookie(context.authCookies.sessionToken.name, context.secret);
  if (token) await context.internalAdapter.deleteSessions([token]);
}

/** Any visitor can request a link, and must not flood a mailbox with that. */
async function countResetLinks({ body, context }: GenericEndpointContext): Promise<number> {
  const found = await context.internalAdapter.findUserByEmail(String(body?.email));
  return context.adapter.count({
    model: 'verification',
    where: [
      { field: 'value', value: found?.user.id ?? '' },
      { field: 'expiresAt', operator: 'gt', value: new Date() },
    ],
  });
}

async function checkLength(user: object): Promise<void> {
  if (JSON.stringify(user).length > MAX_USER_LENGTH)
    throw new APIError('BAD_REQUEST', { message: 'The name or the address is too long.' });
}

let loggedAtMs = 0;

/** Better Auth logs refused requests with their texts. So this prints one short line a second at most. */
function logSparingly(level: string, message: string, ...details: unknown[]): void {
  if (Date.now() - loggedAtMs < 1_000) return;
  loggedAtMs = Date.now();
  console.warn(`Better Auth ${level}:`, JSON.stringify([message, ...details].join(' ').slice(0, 300)));
}
