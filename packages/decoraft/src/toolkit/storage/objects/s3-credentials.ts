import { createRequire } from 'node:module';
import type { defaultProvider } from '@aws-sdk/credential-provider-node';
import { DecoraftError, getErrorMessage } from '../../base/index.js';

export type Variables = Readonly<Record<string, string | undefined>>;

/** Called for each request. Rejects with `PermissionDenied`, and may never settle. */
export type GetCredentials = () => Promise<{
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}>;

const PROVIDERS = '@aws-sdk/credential-provider-node';
/** All requests share one fetch of credentials, which therefore needs a time limit of its own. */
const FETCH_TIMEOUT_MS = 5_000;

/**
 * Uses fixed keys if they are set, or else AWS's own providers: profiles, and the roles of EKS, ECS and EC2.
 * The providers read `process.env`, cache their credentials, and renew them before they expire.
 *
 * @throws DecoraftError `InvalidArgument` for half a pair of keys, or if the providers are not installed.
 */
export function selectCredentials(url: string, variables: Variables): GetCredentials {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = variables;
  const sessionToken = variables['AWS_SESSION_TOKEN'];
  if (accessKeyId && secretAccessKey) return async () => ({ accessKeyId, secretAccessKey, sessionToken });
  const problem = `no credentials for ${url}; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`;
  if (accessKeyId || secretAccessKey) throw new DecoraftError('InvalidArgument', `${problem}, or neither`);
  const provide = loadProviders(problem).defaultProvider({ timeout: FETCH_TIMEOUT_MS });
  return () =>
    provide().catch((cause: unknown) => {
      const message = `${problem}, or give the process a role or a profile (${getErrorMessage(cause)})`;
      throw new DecoraftError('PermissionDenied', message, { cause });
    });
}

/** Synchronous, so that a missing package fails the start. */
function loadProviders(problem: string): { defaultProvider: typeof defaultProvider } {
  try {
    // Jest compiles this file to CommonJS, where a module cannot name its own URL.
    const require = createRequire(`${process.cwd()}/`);
    const paths = [...process.argv.slice(1, 2), process.cwd()];
    return require(require.resolve(PROVIDERS, { paths })) as ReturnType<typeof loadProviders>;
  } catch (cause) {
    const message = `${problem}, or run \`npm install ${PROVIDERS}\` to use a role or a profile`;
    throw new DecoraftError('InvalidArgument', message, { cause });
  }
}
