import { decoraftAdapter } from '@decoraft/better-auth/server';
import { betterAuth } from 'better-auth';
import { APIError, createAuthMiddleware } from 'better-auth/api';
import { organization } from 'better-auth/plugins';
import type { Cluster } from 'decoraft/client';

/**
 * The open routes of the organization plugin.
 *
 * This application sends no email, so a user can sign up with the address of another person. Only the random ID in
 * the link proves that a user was invited. Routes such as `list-invitations` and `get-full-organization` show that
 * ID to every member. Before you open them, verify addresses, and set `requireEmailVerificationOnInvitation`.
 */
const TEAM_ROUTES = [
  '/organization/create',
  '/organization/invite-member',
  '/organization/accept-invitation',
  '/organization/remove-member',
  '/organization/update-member-role',
];

const checkTeamRoute = createAuthMiddleware(async ({ path, request }) => {
  // Your own calls through `auth.api` have no request.
  if (request && path.startsWith('/organization/') && !TEAM_ROUTES.includes(path))
    throw new APIError('FORBIDDEN', { message: `${path} is not in TEAM_ROUTES` });
});

export type Auth = ReturnType<typeof createAuth>;

/** Better Auth handles accounts, teams and invitations, and keeps them in the cluster. */
export function createAuth(cluster: Cluster, options: { origin: string; cookieSecret: string }) {
  return betterAuth({
    baseURL: options.origin,
    secret: options.cookieSecret,
    database: decoraftAdapter(cluster),
    emailAndPassword: { enabled: true },
    hooks: { before: checkTeamRoute },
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
