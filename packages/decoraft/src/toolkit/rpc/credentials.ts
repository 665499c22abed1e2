import { DecoraftError, getErrorMessage } from '../base/index.js';

/**
 * The secret of a cluster, at least 32 bytes: the output of `npx decoraft secret`. During a rotation, the new
 * and the old one, as a list or separated by a comma.
 */
export type ClusterSecret = string | readonly string[];

/** Paths of PEM files. Changed files are used without a restart. */
export interface TlsFiles {
  /** The certificate of this side, followed by intermediate ones. */
  readonly cert?: string | undefined;
  /** The private key of `cert`. */
  readonly key?: string | undefined;
  /** The authorities that issue the certificates of the other side. */
  readonly ca?: string | undefined;
}

/** Proof of a client's identity. With any of these options, connections to `host:port` use TLS. */
export interface ClientCredentials {
  /**
   * The secret of the cluster: grants the role `decoraft:admin`, unless `token` is set. `connect` refuses
   * it together with `token: undefined`, which usually is a missing login. Not available in browsers.
   */
  readonly secret?: ClusterSecret | undefined;
  /**
   * An access token: from `decoraft token`, `createToken` or the provider in the server's `auth`. A function
   * is called when the client connects or reconnects, and whenever half of the token's remaining life has
   * passed. It returns `undefined` if the user is not logged in. See `Cluster.refreshToken`.
   */
  readonly token?: string | (() => string | undefined | Promise<string | undefined>) | undefined;
  /** Own certificates, in place of `secret`. Not available in browsers. */
  readonly tls?: TlsFiles | undefined;
}

/** The credentials of one connection attempt. */
export interface DialCredentials extends ClientCredentials {
  readonly token?: string | undefined;
  /** The hash of the key of the cluster's certificate authority. */
  readonly pin?: string | undefined;
  /** The node that the certificate names. */
  readonly node?: string | undefined;
}

/**
 * @param fallback The result if the function has no token.
 * @throws DecoraftError `Unavailable` if the function throws, `Unauthenticated` unless the result is a
 *   non-empty string.
 */
export async function resolveToken(source: ClientCredentials['token'], fallback?: string): Promise<string> {
  let token: unknown;
  try {
    token = typeof source === 'function' ? await source() : source;
  } catch (cause) {
    throw new DecoraftError('Unavailable', `the token function failed: ${getErrorMessage(cause)}`, { cause });
  }
  if (typeof token === 'string' && token !== '') return token;
  if (token === undefined && fallback !== undefined) return fallback;
  if (token === undefined)
    throw new DecoraftError('Unauthenticated', 'the token function has returned no token');
  throw new DecoraftError(
    'Unauthenticated',
    'token must be a non-empty string, or a function that returns one',
  );
}
