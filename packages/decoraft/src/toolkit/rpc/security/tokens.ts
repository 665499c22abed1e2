import { webcrypto } from 'node:crypto';
import type * as Jose from 'jose';
import type { JWTPayload, JWTVerifyGetKey, JWTVerifyOptions, JWTVerifyResult } from 'jose';
import { DecoraftError, toPrincipal } from '../../base/index.js';
import type { ClusterSecret } from '../credentials.js';
import type { TokenInfo } from './access.js';
import { type ClusterKeys, deriveKeys, parseSecrets, PIN_PATTERN } from './keys.js';

/** Distinguishes the tokens of a secret from those of other issuers. */
const TOKEN_TYPE = 'decoraft+jwt';
const DEFAULT_TTL_MS = 3_600_000;
/** For `nbf` only: connections end at `exp` exactly. */
const CLOCK_TOLERANCE_SECONDS = 60;

let jose: Promise<typeof Jose> | undefined;
/** Keeps the promise: with a loader such as tsx, every `import()` is a round trip to another thread. */
export const loadJose = (): Promise<typeof Jose> => (jose ??= import('jose'));

export const EXPIRED_TOKEN = 'the token has expired; get a new one, or pass `token` as a function';

/** Options of `createToken`. */
export interface TokenOptions {
  /** The secret of the cluster. The first of several signs the token. */
  readonly secret: ClusterSecret;
  /** Becomes `principal.id`. */
  readonly id: string;
  /** The roles of your application, `decoraft:member`, `decoraft:backend` or `decoraft:admin`. None by default. */
  readonly roles?: readonly string[];
  /** The life of the token in milliseconds, rounded up to a second; one hour by default. */
  readonly ttlMs?: number;
  /** The claim `jti`, by which `isRevoked` can refuse this token alone; random by default. */
  readonly tokenId?: string;
}

/**
 * Creates an access token, without contacting the cluster. The token contains the pin of the cluster, so a
 * client in Node.js needs nothing else to verify the nodes.
 *
 * @throws DecoraftError `InvalidArgument` for an invalid secret, ID, role or life.
 */
export async function createToken({
  id,
  roles = [],
  secret,
  tokenId = crypto.randomUUID(),
  ttlMs = DEFAULT_TTL_MS,
}: TokenOptions): Promise<string> {
  const principal = toPrincipal({ id, roles });
  if (!Number.isFinite(ttlMs) || ttlMs <= 0)
    throw new DecoraftError('InvalidArgument', `ttlMs must be a finite number above 0, got ${ttlMs}`);
  const { pin, tokenKey } = deriveKeys(parseSecrets(secret)[0]);
  const { SignJWT } = await loadJose();
  return new SignJWT({ sub: principal.id, roles: principal.roles })
    .setProtectedHeader({ alg: 'HS256', typ: TOKEN_TYPE, kid: pin })
    .setJti(tokenId)
    .setIssuedAt()
    .setExpirationTime(Math.ceil((Date.now() + ttlMs) / 1_000))
    .sign(tokenKey);
}

/** Returns the pin in a token of {@link createToken}, without verifying it; `undefined` for other tokens. */
export async function readTokenPin(token: string): Promise<string | undefined> {
  const { decodeProtectedHeader } = await loadJose();
  try {
    const { kid, typ } = decodeProtectedHeader(token);
    return typ === TOKEN_TYPE && typeof kid === 'string' && PIN_PATTERN.test(kid) ? kid : undefined;
  } catch {
    return undefined;
  }
}

/** The statements of a verified token. Their types are not checked yet. */
export interface Claims {
  readonly id: unknown;
  readonly roles: unknown;
  readonly expiresAtMs?: number | undefined;
  readonly token?: TokenInfo;
  /** See `Identity`. */
  readonly isLookedUp?: boolean;
}

const importedKeys = new WeakMap<Uint8Array, Promise<webcrypto.CryptoKey>>();

/** Imports each key once. Given the bytes, `jose` would import them for every token. */
function importTokenKey(bytes: Uint8Array): Promise<webcrypto.CryptoKey> {
  const algorithm = { name: 'HMAC', hash: 'SHA-256' };
  const key =
    importedKeys.get(bytes) ??
    webcrypto.subtle.importKey('raw', Uint8Array.from(bytes), algorithm, false, ['verify']);
  importedKeys.set(bytes, key);
  return key;
}

/** @throws DecoraftError `Unauthenticated` */
export async function verifyOwnToken(
  token: string,
  { tokenKey }: ClusterKeys,
  nowMs: number,
): Promise<Claims> {
  const { payload } = await verifyJwt(
    token,
    () => importTokenKey(tokenKey),
    { algorithms: ['HS256'] },
    nowMs,
  );
  return toClaims(payload, payload['roles'] ?? []);
}

/** Checks the signature and the times. @throws DecoraftError `Unauthenticated`; errors of `getKey`. */
export async function verifyJwt(
  token: string,
  getKey: JWTVerifyGetKey,
  options: JWTVerifyOptions,
  nowMs: number,
): Promise<JWTVerifyResult> {
  const { errors, jwtVerify } = await loadJose();
  const common = {
    requiredClaims: ['sub', 'exp'],
    currentDate: new Date(nowMs),
    clockTolerance: CLOCK_TOLERANCE_SECONDS,
  };
  try {
    return await jwtVerify(token, getKey, { ...options, ...common });
  } catch (thrown) {
    // No `cause`: errors of the library contain parts of the token.
    if (thrown instanceof DecoraftError) throw thrown;
    if (thrown instanceof errors.JWTExpired) throw new DecoraftError('Unauthenticated', EXPIRED_TOKEN);
    const claim = thrown instanceof errors.JWTClaimValidationFailed ? thrown.claim : undefined;
    throw new DecoraftError(
      'Unauthenticated',
      claim === 'nbf'
        ? 'the token is not valid yet: a clock is off; synchronise the clocks of issuer and server'
        : `the token has an invalid ${claim ? `claim ${claim}` : 'format or signature'}; get a new one for this cluster`,
    );
  }
}

export function toClaims({ exp = 0, iat, jti, sub }: JWTPayload, roles: unknown): Claims {
  const token = { id: jti, issuedAtMs: iat === undefined ? undefined : iat * 1_000 };
  return { id: sub, roles, expiresAtMs: exp * 1_000, token };
}
