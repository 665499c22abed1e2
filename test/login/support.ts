import { authMachines, decoraftAdapter } from '@decoraft/better-auth/server';
import { betterAuth, type BetterAuthPlugin } from 'better-auth';
import { admin, organization } from 'better-auth/plugins';
import type { Cluster } from 'decoraft/client';

const PASSWORD = 'correct horse';

interface AuthOptions {
  /** Runs in each sign-up, between its search for the address and its commit. */
  readonly beforeHash?: () => Promise<unknown>;
  /** Runs in each sign-in, after it has read the hash. */
  readonly beforeVerify?: () => Promise<unknown>;
  readonly plugin?: BetterAuthPlugin;
}

export function createAuth(
  cluster: Cluster,
  { beforeHash, beforeVerify, plugin = { id: 'none' } }: AuthOptions = {},
) {
  return betterAuth({
    baseURL: 'http://127.0.0.1',
    secret: 'a2c7e1f04b9d4e6fa8b35c0d7e19f246-only-for-tests',
    database: decoraftAdapter(cluster, { timeoutMs: 60_000 }),
    emailAndPassword: {
      enabled: true,
      sendResetPassword: async () => undefined,
      // A real hash takes a tenth of a second.
      password: {
        async hash(password) {
          await beforeHash?.();
          return `hashed ${password}`;
        },
        async verify({ hash, password }) {
          await beforeVerify?.();
          return hash === `hashed ${password}`;
        },
      },
    },
    session: { cookieCache: { enabled: true } },
    rateLimit: { storage: 'database' },
    plugins: [admin(), organization(), plugin],
    logger: { disabled: true },
    telemetry: { enabled: false },
  });
}

export const createAuthMachines = () =>
  Object.fromEntries(Object.entries(authMachines).map(([name, create]) => [name, create()]));

export type Auth = ReturnType<typeof createAuth>;

export const getCredentials = (name: string) => ({ name, email: `${name}@example.org`, password: PASSWORD });

/** Returns the ID of the user, and the headers of her next requests. */
export async function signUp(auth: Auth, name: string) {
  const { headers, response } = await auth.api.signUpEmail({
    body: getCredentials(name),
    returnHeaders: true,
  });
  return { id: response.user.id, headers: toRequestHeaders(headers), sessionToken: response.token! };
}

export function toRequestHeaders(response: Headers): Headers {
  const cookies = response.getSetCookie().map((cookie) => cookie.split(';')[0]);
  return new Headers({ cookie: cookies.join('; ') });
}
