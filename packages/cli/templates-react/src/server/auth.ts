import { decoraftAdapter } from '@decoraft/better-auth/server';
import { betterAuth, type GenericEndpointContext } from 'better-auth';
import { APIError, createAuthMiddleware } from 'better-auth/api';
import { organization } from 'better-auth/plugins';
import type { Cluster } from 'decoraft/client';
import { links } from './links.js';
import type { Mailer } from './mail.js';
import { checkResetRequest, sendResetLink } from './reset.js';

/** All fields of a new user, or of a change, as JSON. All sign-ups share one quota, which long names would fill. */
const MAX_USER_LENGTH = 600;

interface Options {
  origin: string;
  cookieSecret: string;
  mailer: Mailer | undefined;
}

export type Auth = ReturnType<typeof createAuth>;

/** Better Auth handles accounts, teams and invitations, and keeps them in the cluster. `web.ts` opens its routes. */
export function createAuth(cluster: Cluster, { origin, cookieSecret, mailer }: Options) {
  const auth = betterAuth({
    baseURL: origin,
    secret: cookieSecret,
    database: decoraftAdapter(cluster),
    // No user can choose her role. web/login.md shows how to make an admin in the console.
    user: { additionalFields: { role: { type: 'string', defaultValue: 'user', input: false } } },
    verification: { additionalFields: { isInDoubt: { type: 'boolean', required: false } } }, // See reset.ts.
    emailAndPassword: {
      enabled: true,
      revokeSessionsOnPasswordReset: true,
      async sendResetPassword({ user, token, url }): Promise<void> {
        const { internalAdapter } = await auth.$context;
        // Waiting for the mail would reveal that the address has an account.
        sendResetLink(mailer!, internalAdapter, { to: user.email, origin, token, url }).catch(console.error);
      },
      // Her other links end too.
      async onPasswordReset({ user }): Promise<void> {
        const { adapter } = await auth.$context;
        await adapter.deleteMany({ model: 'verification', where: [{ field: 'value', value: user.id }] });
      },
    },
    hooks: {
      before: createAuthMiddleware(async (request) => {
        checkName(request.body?.name);
        if (request.path === '/sign-out') await deleteSession(request);
        return request.path === '/request-password-reset' ? checkResetRequest(request, mailer) : undefined;
      }),
    },
    databaseHooks: { user: { create: { before: checkLength }, update: { before: checkLength } } },
    rateLimit: {
      customRules: {
        '/sign-up/email': { window: 3_600, max: 30 },
        // The default of three would also count the attempts during an outage of the mail server.
        '/request-password-reset': { window: 60, max: 10 },
      },
    },
    // One household may choose any address of such a network.
    advanced: { ipAddress: { ipv6Subnet: 56 } },
    logger: { log: logSparingly },
    plugins: [
      links,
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

/** Refuses an invisible name for a user or a team. */
function checkName(name: unknown): void {
  if (typeof name === 'string' && /^[\s\p{Default_Ignorable_Code_Point}]*$/u.test(name))
    throw new APIError('BAD_REQUEST', { message: 'Enter a name first.' });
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
