import { X509Certificate } from 'node:crypto';
import { connect as connectTcp, isIP, type Socket } from 'node:net';
import {
  checkServerIdentity,
  connect,
  type ConnectionOptions,
  createSecureContext,
  type TLSSocket,
} from 'node:tls';
import { DecoraftError, onAbort } from '../../base/index.js';
import { formatAddress, type HostAndPort } from '../connection.js';
import type { DialCredentials, TlsFiles } from '../credentials.js';
import { connectWithRing } from '../read-ring.js';
import { ClientHandshakeQueue } from './handshake-queues.js';
import {
  deriveKeys,
  explainCertificateError,
  INTERNAL_DOMAIN,
  MUTUAL_SERVER_NAME,
  parseSecrets,
  PIN_PATTERN,
  readTlsFiles,
  toPin,
} from './keys.js';
import { readTokenPin } from './tokens.js';

/**
 * Shared by all connections of this process with the same credentials: a context costs more than a handshake.
 */
interface TlsProfile {
  readonly options: ConnectionOptions;
  /** Sessions to resume, by address. */
  readonly sessions: Map<string, Buffer>;
  readonly isDue?: (nowMs: number) => boolean;
}

const MAX_CACHED = 256;
const profiles = new Map<string, Promise<TlsProfile>>();
const handshakes = new ClientHandshakeQueue();
const nodeSockets = new WeakSet<TLSSocket>();

/** Whether the server of a socket from {@link connectTls} holds the cluster's secret, and so is not a proxy. */
export function endsAtNode(socket: TLSSocket): boolean {
  return nodeSockets.has(socket);
}

interface Target extends HostAndPort {
  readonly ringBytes?: number | undefined;
  readonly signal: AbortSignal;
}

/**
 * Opens a TLS connection and verifies the server, by the first of: secret, pin, own files, the pin in the
 * token, public authorities. Sends no token.
 *
 * @param isUrl Whether the user wrote a URL. It may name a proxy, so the pin in the token does not apply.
 * @throws DecoraftError `Unauthenticated` if the server is not trusted, `InvalidArgument`; errors of the
 *   socket.
 */
export async function connectTls(
  target: Target,
  credentials: DialCredentials,
  isUrl: boolean,
): Promise<TLSSocket> {
  const { node, secret, tls, token } = credentials;
  if (secret !== undefined) return connectWithSecrets(target, parseSecrets(secret), node);
  const pin =
    credentials.pin ?? (token === undefined || isUrl || tls ? undefined : await readTokenPin(token));
  if (pin !== undefined) return resume(target, await getPinnedProfile(target, pin));
  if (tls || isUrl) return resume(target, await getFilesProfile(target, tls ?? {}));
  return resume(target, await getFilesProfile(target, {})).catch((cause: unknown) => {
    if (!(cause instanceof DecoraftError && cause.message.includes('is not trusted'))) throw cause;
    const message =
      `the token is not from \`npx decoraft token\`, and ${formatAddress(target)} has no public certificate; ` +
      'check the token, or append # and the output of `npx decoraft secret --pin` to the address';
    throw new DecoraftError('Unauthenticated', message, { cause });
  });
}

/** Tries the secrets in order: during a rotation, some servers only have the old one. */
async function connectWithSecrets(
  target: Target,
  secrets: readonly string[],
  node: string | undefined,
): Promise<TLSSocket> {
  const uri =
    node === undefined
      ? 'decoraft://admin/secret'
      : `decoraft://cluster/${encodeURIComponent(node).replaceAll("'", '%27')}`;
  let refusal: unknown;
  for (const secret of secrets) {
    try {
      return await resume(
        target,
        await getProfile(`${uri} ${secret}`, () => createSecretProfile(secret, uri)),
      );
    } catch (thrown) {
      if (!(thrown instanceof DecoraftError)) throw thrown;
      refusal = thrown;
    }
  }
  throw refusal;
}

async function createSecretProfile(secret: string, uri: string): Promise<TlsProfile> {
  const { createAuthority } = await import('./certificates.js');
  const authority = await createAuthority(deriveKeys(secret));
  const { cert, isDue, key } = await authority.issue({ uri, nowMs: Date.now() });
  const secureContext = createSecureContext({ ca: authority.ca, cert, key, minVersion: 'TLSv1.3' });
  return {
    options: { secureContext, servername: authority.pin + INTERNAL_DOMAIN },
    sessions: new Map(),
    isDue,
  };
}

/**
 * Downloads the authority's certificate over a connection that carries no data. OpenSSL verifies all later
 * ones.
 */
function getPinnedProfile(target: Target, pin: string): Promise<TlsProfile> {
  if (!PIN_PATTERN.test(pin)) {
    throw new DecoraftError(
      'InvalidArgument',
      'the pin after # must be the output of `npx decoraft secret --pin`',
    );
  }
  const servername = pin + INTERNAL_DOMAIN;
  // By address, so that a server that hangs does not delay connections to others.
  return getProfile(`${pin} ${formatAddress(target)}`, async () => {
    const socket = await handshake(target, { servername, rejectUnauthorized: false });
    const raw = socket.getPeerCertificate(true).issuerCertificate?.raw as Buffer | undefined;
    socket.destroy();
    const root = raw && new X509Certificate(raw);
    if (!root || toPin(root.publicKey) !== pin || !root.verify(root.publicKey)) {
      throw new DecoraftError(
        'Unauthenticated',
        `the token or pin belongs to another secret than that of ${formatAddress(target)}; check the address, or get a new one for this cluster`,
      );
    }
    const secureContext = createSecureContext({ ca: root.toString(), minVersion: 'TLSv1.3' });
    return { options: { secureContext, servername }, sessions: new Map() };
  });
}

async function getFilesProfile({ host }: Target, files: TlsFiles): Promise<TlsProfile> {
  const pems = await readTlsFiles(files);
  return getProfile(JSON.stringify([host, pems]), async () => ({
    options: {
      secureContext: createSecureContext(pems),
      servername: pems.cert ? MUTUAL_SERVER_NAME : isIP(host) ? '' : host,
      checkServerIdentity: (_name, certificate) => checkServerIdentity(host, certificate),
    },
    sessions: new Map(),
  }));
}

async function getProfile(key: string, create: () => Promise<TlsProfile>): Promise<TlsProfile> {
  const cached = profiles.get(key);
  const profile = cached && (await cached);
  if (profile && !profile.isDue?.(Date.now())) return profile;
  if (profiles.get(key) !== cached) return getProfile(key, create);
  const creating = create();
  remember(profiles, key, creating);
  creating.catch(() => profiles.delete(key));
  return creating;
}

function remember<Value>(cache: Map<string, Value>, key: string, value: Value): void {
  if (cache.size >= MAX_CACHED) cache.clear();
  cache.set(key, value);
}

function resume(target: Target, { options, sessions }: TlsProfile): Promise<TLSSocket> {
  const address = formatAddress(target);
  return handshakes.run(address, target.signal, () => {
    // Explicit, so that NODE_TLS_REJECT_UNAUTHORIZED cannot turn it off.
    const all = { ...options, rejectUnauthorized: true, session: sessions.get(address) };
    return handshake(target, all, (session) => remember(sessions, address, session));
  });
}

async function handshake(
  target: Target,
  options: ConnectionOptions,
  onSession?: (session: Buffer) => void,
): Promise<TLSSocket> {
  const { host, port, ringBytes, signal } = target;
  signal.throwIfAborted();
  // TCP first: clients retry a node that is down, and preparing TLS would triple the cost of each attempt.
  // But Node ignores a ring for a connection that is already open.
  const tcp = ringBytes ? undefined : connectTcp({ host, port, noDelay: true });
  if (tcp) await waitFor(tcp, 'connect', target);
  const socket = connectWithRing(ringBytes, (ring) =>
    connect({ ...options, ...ring, host, port, socket: tcp }),
  );
  if (onSession) socket.on('session', onSession);
  await waitFor(socket, 'secureConnect', target);
  const { servername = '' } = options;
  if (servername.endsWith(INTERNAL_DOMAIN) && servername !== MUTUAL_SERVER_NAME) nodeSockets.add(socket);
  return socket;
}

/** Keeps its error listener, so that a reset before the socket's next user cannot end the process. */
function waitFor(socket: Socket, event: 'connect' | 'secureConnect', target: Target): Promise<void> {
  const release = onAbort(target.signal, () => socket.destroy(new Error('the attempt was cancelled')));
  return new Promise<void>((resolve, reject) => {
    socket.once(event, resolve).on('error', (error) => reject(explain(error, formatAddress(target))));
  }).finally(release);
}

function explain(cause: Error & { readonly code?: string }, address: string): Error {
  const { code = '' } = cause;
  if (/WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG/.test(code)) {
    return new DecoraftError(
      'Unauthenticated',
      `${address} does not use TLS; start it with DECORAFT_SECRET, or connect without secret and token; for a web server or proxy, use a URL with ws://`,
      { cause },
    );
  }
  const problem = explainCertificateError(code);
  return problem
    ? new DecoraftError('Unauthenticated', `the certificate of ${address} ${problem}`, { cause })
    : cause;
}
