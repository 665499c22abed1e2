import {
  ADMIN_ROLE,
  assertSynchronous,
  type Clock,
  createRefusal,
  DecoraftError,
  getErrorMessage,
  getErrorMessageWithoutCode,
  getVisitorId,
  isReserved,
  type Principal,
  type ThrottledLogger,
  toPrincipal,
  toRoles,
  toVisitor,
} from '../../base/index.js';
import type { ClientCertificate, VerifiedCertificate } from '../connection.js';
import type { ClusterSecret, TlsFiles } from '../credentials.js';
import { type Sender, VisitorAddresses } from '../visitors/address.js';
import {
  type AccessRules,
  AuthenticatedCaller,
  type Identity,
  logRefusal,
  type TokenInfo,
} from './access.js';
import type { ClusterKeys } from './keys.js';
import { LOGIN_TOKEN_PREFIX } from './login-tokens.js';
import { type OpenIdOptions, OpenIdVerifier } from './open-id.js';
import type { Accounts, QuotasOption } from './quotas.js';
import { type Claims, EXPIRED_TOKEN, readTokenPin, verifyOwnToken } from './tokens.js';

/** The proof that a client has presented. */
export interface Credentials {
  readonly token: string | undefined;
  /** Its certificate, if an authority in `tls.ca` has issued it. */
  readonly certificate: VerifiedCertificate | undefined;
  readonly remoteAddress: string;
}

/** Credentials whose certificate may be invalid. */
export interface Proof extends Omit<Credentials, 'certificate'>, Sender {
  readonly certificate: ClientCertificate | undefined;
}

/** A principal, with the time at which its connection ends, in milliseconds since 1970. */
type Authenticated = Principal & { readonly expiresAtMs?: number };

/**
 * Identifies a client; `undefined` refuses it with `Unauthenticated`. After an error, the client receives
 * `Unavailable` and retries. Called for each connection and renewed token, and again every five seconds: the
 * connection ends unless the same principal is returned. Each call has five seconds. With the option `visitors`,
 * `undefined` for a client without a token or certificate admits it as a visitor.
 *
 * The function can grant the roles of the cluster, so do not return names that users can choose.
 */
export type Authenticate = (
  credentials: Credentials,
) => Authenticated | undefined | Promise<Authenticated | undefined>;

/** Encryption, authentication and permissions of a server. */
export interface SecurityOptions extends AccessRules {
  /**
   * Enables mutual TLS 1.3 between all holders of the secret, and accepts the tokens that it has signed.
   * Default: `DECORAFT_SECRET`, unless `tls.ca` is set.
   */
  readonly secret?: ClusterSecret | undefined;
  /** With `secret`: a public `cert` and `key` for browsers. With `ca`: own certificates in place of a secret. */
  readonly tls?: TlsFiles | undefined;
  /** Accepts further clients: those with an OpenID Connect token, or those that a function identifies. */
  readonly auth?: OpenIdOptions | Authenticate | undefined;
  /**
   * Called for each new connection of a client, and every second for each open one. Must be synchronous and
   * fast. If it returns true, the connection ends with its calls and event streams. The sessions of
   * a revoked principal end within 30 s, whatever their timeout. For a user that `actAs` names, it is
   * called for each request, and every second for each open stream. A node that was frozen also calls it before it
   * serves a request that has waited.
   *
   * Throw if you cannot tell. The connection then ends too, but with `Unavailable`: the client stays logged in, and
   * tries the other nodes. A server with neither this option nor `authMachines` refuses the tokens of logins.
   *
   * @param token Lets you revoke one token, or all that were issued before a time. `undefined` for a client
   *   without a signed token, for `actAs`, and for sessions, which outlive tokens.
   */
  readonly isRevoked?: ((principal: Principal, token: TokenInfo | undefined) => boolean) | undefined;
  /** The limits of each principal without the role `decoraft:admin`: see `Quotas`. Use the same on all nodes. */
  readonly quotas?: QuotasOption | undefined;
  /**
   * Admits callers without a token or certificate as visitors (anonymous users), who can only call queries with the
   * option `public`. Each address has the quotas of one user, and all together use at most half of the node. An
   * invalid token is still refused. Off by default.
   */
  readonly visitors?:
    | {
        /**
         * The proxies whose header `X-Forwarded-For` counts: IP addresses such as `127.0.0.1`, or networks such as
         * `10.0.0.0/8`. None by default, so all visitors behind one proxy would share the quotas of one address.
         */
        readonly trustedProxies?: readonly string[] | undefined;
      }
    | undefined;
}

export function hasAuthentication({ auth, secret, tls }: SecurityOptions): boolean {
  return secret !== undefined || auth !== undefined || tls?.ca !== undefined;
}

/** Rejects options that would protect less than they appear to. @throws DecoraftError `InvalidArgument` */
export function checkSecurityOptions(options: SecurityOptions): void {
  const { defaultRoles, roles = {}, secret, tls } = options;
  for (const [name, list] of Object.entries(roles)) toRoles(list, `roles['${name}']`);
  if (defaultRoles !== undefined) toRoles(defaultRoles, 'defaultRoles');
  if (tls && !(tls.cert && tls.key))
    throw new DecoraftError('InvalidArgument', 'tls needs the paths cert and key');
  if (secret !== undefined && tls?.ca !== undefined) {
    throw new DecoraftError(
      'InvalidArgument',
      'tls.ca replaces the secret; remove one of them, and put intermediate certificates into tls.cert',
    );
  }
  const rule = (['authorize', 'defaultRoles', 'isRevoked', 'quotas', 'roles', 'visitors'] as const).find(
    (name) => options[name],
  );
  if (rule && !hasAuthentication(options)) {
    throw new DecoraftError(
      'InvalidArgument',
      `${rule} has no effect without authentication; set DECORAFT_SECRET or secret`,
    );
  }
}

/** Identifies the clients of one server, whatever their transport. */
export class Authenticator {
  /** Revocation checks in addition to the option `isRevoked`, keyed by the group that stores their data. */
  readonly revocations = new Map<string, NonNullable<SecurityOptions['isRevoked']>>();
  readonly #options: SecurityOptions;
  readonly #keys: readonly ClusterKeys[];
  readonly #openId: OpenIdVerifier | undefined;
  readonly #visitors: VisitorAddresses | undefined;
  readonly #clock: Clock;
  readonly #refusals: ThrottledLogger;

  constructor(
    options: SecurityOptions,
    keys: readonly ClusterKeys[],
    clock: Clock,
    refusals: ThrottledLogger,
  ) {
    this.#options = options;
    this.#keys = keys;
    const warn = (message: string): void => logRefusal(refusals, message);
    this.#openId =
      typeof options.auth === 'object' ? new OpenIdVerifier(options.auth, clock, warn) : undefined;
    this.#visitors = options.visitors && new VisitorAddresses(options.visitors.trustedProxies);
    this.#clock = clock;
    this.#refusals = refusals;
  }

  /**
   * Identifies a client, and logs each refusal.
   *
   * @throws DecoraftError `Unauthenticated`; `Unavailable` if `auth`, its provider or `isRevoked` fails.
   */
  async authenticate(proof: Proof): Promise<Identity> {
    try {
      const identity = await this.#identify(proof);
      this.#assertRevocable(identity);
      const refusal = this.#findEnd(identity);
      if (refusal) throw refusal;
      return identity;
    } catch (thrown) {
      const error = DecoraftError.from(thrown);
      logRefusal(
        this.#refusals,
        `refused a connection: ${getErrorMessageWithoutCode(error)}`,
        proof.remoteAddress,
      );
      throw error;
    }
  }

  createCaller(identity: Identity, remoteAddress: string, accounts: Accounts): AuthenticatedCaller {
    return new AuthenticatedCaller(identity, {
      rules: this.#options,
      accounts,
      log: (message, account) => logRefusal(account?.logger ?? this.#refusals, message, remoteAddress),
    });
  }

  /** Returns the address whose quotas a sender without credentials uses; `undefined` if visitors are refused. */
  findVisitorAddress(sender: Sender): string | undefined {
    return this.#visitors?.find(sender);
  }

  /** Returns and logs the reason why an open connection must end, if there is one. */
  review(identity: Identity, remoteAddress: string): string | undefined {
    const refusal = this.#findEnd(identity);
    if (!refusal) return undefined;
    const reason = getErrorMessageWithoutCode(refusal);
    logRefusal(
      this.#refusals,
      `closed a connection of ${JSON.stringify(identity.principal.id)}: ${reason}`,
      remoteAddress,
    );
    return reason;
  }

  /** Returns `undefined` if the user's function fails. Nodes cannot be revoked. */
  isRevoked(principal: Principal, token?: TokenInfo): boolean | undefined {
    if (principal.id.startsWith('decoraft:node:')) return false;
    try {
      if (assertSynchronous(this.#options.isRevoked?.(principal, token))) return true;
      for (const isRevoked of this.revocations.values()) if (isRevoked(principal, token)) return true;
      return false;
    } catch (thrown) {
      logRefusal(this.#refusals, `isRevoked() failed: ${getErrorMessage(thrown)}`);
      return undefined;
    }
  }

  /** A logout must end its tokens everywhere, so a server that cannot see logouts admits no login. */
  #assertRevocable({ token }: Identity): void {
    if (!token?.id?.startsWith(LOGIN_TOKEN_PREFIX)) return;
    if (this.#options.isRevoked || this.revocations.size > 0) return;
    throw new DecoraftError(
      'Unauthenticated',
      'the token belongs to a login, but this server has neither authMachines nor isRevoked, so it would miss the ' +
        'logout; pass it the isRevoked of a Logouts from @decoraft/better-auth/server, and call logouts.follow(cluster)',
    );
  }

  #findEnd({ expiresAtMs, principal, token }: Identity): DecoraftError | undefined {
    if (!(this.#clock.now() < expiresAtMs)) return new DecoraftError('Unauthenticated', EXPIRED_TOKEN);
    return this.findRevocation(principal, token);
  }

  /** Returns `Unauthenticated` if `isRevoked` locks a principal out, and `Unavailable` if that function fails. */
  findRevocation(principal: Principal, token?: TokenInfo): DecoraftError | undefined {
    const isRevoked = this.isRevoked(principal, token);
    if (isRevoked === undefined)
      return createRefusal('Unavailable', "isRevoked() failed; see the server's log");
    if (!isRevoked) return undefined;
    return new DecoraftError(
      'Unauthenticated',
      `${JSON.stringify(principal.id.slice(0, 40))} or its token is revoked; sign in again, or contact the operator`,
    );
  }

  async #identify(proof: Proof): Promise<Identity> {
    const { certificate, remoteAddress, token } = proof;
    if (certificate && 'problem' in certificate) {
      throw new DecoraftError('Unauthenticated', `the client's certificate ${certificate.problem}`);
    }
    // A token replaces the certificate, so that a backend can act with the rights of a user.
    const reserved = token === undefined && certificate && findReservedIdentity(certificate);
    if (reserved) return reserved;
    const claims = await this.#verify({ token, certificate, remoteAddress });
    if (claims) return toIdentity(claims);
    if (this.#visitors && token === undefined && !certificate)
      return this.#identifyVisitor(proof, this.#visitors);
    throw new DecoraftError(
      'Unauthenticated',
      token === undefined
        ? 'the client has no token; connect with `secret`, or with a `token` from `npx decoraft token`, which HTTP sends as `Authorization: Bearer TOKEN`; for public queries, set the option `visitors` of the node'
        : 'the token belongs to another secret or issuer; get a new one for this cluster; the secret itself is not a token',
    );
  }

  #identifyVisitor(sender: Sender, addresses: VisitorAddresses): Identity {
    if (addresses.ignoresHeader(sender)) {
      const message =
        'ignored the X-Forwarded-For of a visitor; if a proxy has sent it, add that to visitors.trustedProxies';
      this.#refusals.logOnce(message, 'warn', message, { remoteAddress: sender.remoteAddress });
    }
    const principal = toVisitor(getVisitorId(addresses.find(sender)));
    return { principal, node: undefined, expiresAtMs: Infinity };
  }

  async #verify(credentials: Credentials): Promise<Claims | undefined> {
    const { auth } = this.#options;
    const { certificate, token } = credentials;
    const pin = token !== undefined && this.#keys.length > 0 ? await readTokenPin(token) : undefined;
    if (token !== undefined && pin !== undefined) {
      const keys = this.#keys.find((each) => each.pin === pin);
      return keys && this.#checkOwnId(await verifyOwnToken(token, keys, this.#clock.now()));
    }
    if (typeof auth === 'function') return this.#callAuth(auth, credentials);
    if (token !== undefined) return this.#openId?.verify(token, this.#clock.now());
    return certificate && this.#checkOwnId({ id: certificate.commonName, roles: [] });
  }

  #checkOwnId(claims: Claims): Claims {
    this.#openId?.assertOtherId(claims.id);
    return claims;
  }

  /**
   * Logs an error of `auth`, and does not pass it on: its text may quote the token or internals, and the
   * client is not authenticated yet.
   */
  async #callAuth(auth: Authenticate, credentials: Credentials): Promise<Claims | undefined> {
    const { remoteAddress, token } = credentials;
    try {
      const found = await auth(credentials);
      return found && { id: found.id, roles: found.roles, expiresAtMs: found.expiresAtMs, isLookedUp: true };
    } catch (thrown) {
      const message = getErrorMessage(thrown);
      logRefusal(
        this.#refusals,
        `auth() failed: ${token ? message.replaceAll(token, '<token>') : message}`,
        remoteAddress,
      );
      throw new DecoraftError('Unavailable', "auth() failed; see the server's log");
    }
  }
}

/** Returns the identity if the certificate names a node or an administrator; `undefined` for any other. */
function findReservedIdentity({ uris }: VerifiedCertificate): Identity | undefined {
  for (const uri of uris) {
    const [, kind, encoded] = /^decoraft:\/\/(cluster|admin)\/([^/]+)$/.exec(uri) ?? [];
    if (encoded === undefined) continue;
    const name = decodeURIComponent(encoded);
    const node = kind === 'cluster' ? name : undefined;
    const id = `decoraft:${node === undefined ? 'admin' : 'node'}:${name}`;
    return { principal: toPrincipal({ id, roles: [ADMIN_ROLE] }), node, expiresAtMs: Infinity };
  }
  return undefined;
}

function toIdentity(claims: Claims): Identity {
  try {
    const principal = toPrincipal(claims);
    if (isReserved(principal.id))
      throw new Error('IDs that start with decoraft: are reserved; choose another one');
    const { expiresAtMs, isLookedUp, token } = claims;
    return { principal, node: undefined, expiresAtMs: expiresAtMs ?? Infinity, token, isLookedUp };
  } catch (cause) {
    throw new DecoraftError('Unauthenticated', getErrorMessageWithoutCode(cause), { cause });
  }
}
