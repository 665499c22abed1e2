import { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from 'node:tls';
import { type Clock, DecoraftError, getErrorMessage, type ThrottledLogger } from '../../base/index.js';
import { type ClientCertificate, formatAddress } from '../connection.js';
import type { TlsFiles } from '../credentials.js';
import type { RpcLimits } from '../limits.js';
import { logRefusal } from './access.js';
import type { Authority, IssuedCertificate } from './certificates.js';
import { ServerHandshakeQueue } from './handshake-queues.js';
import {
  type ClusterKeys,
  explainCertificateError,
  INTERNAL_DOMAIN,
  MUTUAL_SERVER_NAME,
  readTlsFiles,
} from './keys.js';

/** The first byte of a TLS connection. No HTTP request starts with it. */
const HANDSHAKE_RECORD = 0x16;
const RECORD_HEADER_BYTES = 5;
const MAX_HANDSHAKES = 4_096;
/** Stands for all server names outside the internal domain. */
const PUBLIC = 'public';

export interface ServerTlsOptions {
  readonly keys: readonly ClusterKeys[];
  readonly files: TlsFiles | undefined;
  /** The host that the server listens on. */
  readonly host: string;
  readonly limits: RpcLimits;
  readonly clock: Clock;
  readonly refusals: ThrottledLogger;
}

export interface CertificateLifetime {
  readonly source: 'secret' | 'file';
  readonly remainingMs: number;
}

interface Handshake {
  readonly socket: Socket;
  readonly complete: (socket: Socket) => void;
}

/**
 * Terminates TLS on a port that also serves plain HTTP. There is one TLS server per server name, because only
 * internal names may request a client certificate: browsers would show a dialog or cancel the WebSocket.
 */
export class ServerTls {
  /** Handshakes that were ended to make room for another. */
  displacedCount = 0;
  readonly #options: ServerTlsOptions;
  readonly #servers = new Map<string, { readonly server: Server; readonly expiresAtMs: number }>();
  /** Incomplete handshakes by {@link getSocketKey}, the oldest first. */
  readonly #handshakes = new Map<string, Handshake>();
  #authorities: readonly Authority[] | undefined;
  #issued: IssuedCertificate | undefined;
  #loadedFiles = '';
  readonly #queue: ServerHandshakeQueue;

  constructor(options: ServerTlsOptions) {
    this.#options = options;
    this.#queue = new ServerHandshakeQueue(options.clock);
  }

  /** The time at which the first certificate expires. */
  get expiresAtMs(): number | undefined {
    const times = [...this.#servers.values()].map(({ expiresAtMs }) => expiresAtMs);
    return times.length === 0 ? undefined : Math.min(...times);
  }

  /** The remaining life of the certificates from the secret and from the files, as far as they are in use. */
  get lifetimes(): readonly CertificateLifetime[] {
    const { clock, files, keys } = this.#options;
    const describe = (source: CertificateLifetime['source'], name: string | undefined) => {
      const installed = name && this.#servers.get(name);
      return installed ? [{ source, remainingMs: installed.expiresAtMs - clock.now() }] : [];
    };
    return [
      ...describe('secret', keys[0] && keys[0].pin + INTERNAL_DOMAIN),
      ...describe('file', files && PUBLIC),
    ];
  }

  /**
   * Issues certificates that are due and loads changed files. Open connections are not affected.
   *
   * @throws DecoraftError `InvalidArgument` for unusable files. The previous ones stay in use.
   */
  async refresh(force = false): Promise<void> {
    const { clock, files, keys } = this.#options;
    if (keys.length > 0 && (force || !this.#issued || this.#issued.isDue(clock.now()))) await this.#issue();
    if (files) await this.#load(files);
  }

  async #issue(): Promise<void> {
    const { clock, files, host, keys } = this.#options;
    const { createAuthority } = await import('./certificates.js');
    this.#authorities ??= await Promise.all(keys.map(createAuthority));
    for (const [position, authority] of this.#authorities.entries()) {
      const name = authority.pin + INTERNAL_DOMAIN;
      this.#issued = await authority.issue({ hosts: [name, host.replace(/%.*/, '')], nowMs: clock.now() });
      // Without the whole chain, OpenSSL builds and verifies it for each handshake.
      const chain = `${this.#issued.cert}\n${authority.ca}`;
      const context = { ca: authority.ca, cert: chain, key: this.#issued.key };
      this.#install(name, context);
      if (position === 0 && !files) this.#install(PUBLIC, context);
    }
  }

  async #load(files: TlsFiles): Promise<void> {
    const pems = await readTlsFiles(files);
    const content = JSON.stringify(pems);
    if (content === this.#loadedFiles) return;
    try {
      this.#install(PUBLIC, pems);
      if (pems.ca) this.#install(MUTUAL_SERVER_NAME, pems);
    } catch (cause) {
      throw new DecoraftError(
        'InvalidArgument',
        `cannot use ${files.cert} with ${files.key}: ${getErrorMessage(cause)}`,
        { cause },
      );
    }
    this.#loadedFiles = content;
  }

  /** A new server has new ticket keys, so no session outlives the authority that verified its client. */
  #install(name: string, context: SecureContextOptions & { readonly cert?: string }): void {
    const expiresAtMs = Date.parse(new X509Certificate(context.cert ?? '').validTo);
    // Clients with a token have no certificate, so the hello exchange decides: see `getClientCertificate`.
    const options = {
      ...context,
      minVersion: 'TLSv1.3',
      requestCert: name !== PUBLIC,
      rejectUnauthorized: false,
    } as const;
    const server = createServer(options, (socket) => {
      const handshake = this.#handshakes.get(getSocketKey(socket));
      if (handshake) handshake.complete(socket);
      else socket.destroy();
    });
    server.on('tlsClientError', (_error, socket) => socket.destroy());
    this.#servers.set(name, { server, expiresAtMs });
  }

  /** Calls `serve` with the decrypted socket, or with the socket itself if its client does not use TLS. */
  accept(socket: Socket, serve: (socket: Socket) => void): void {
    this.#queue.noteAccepted();
    const complete = this.#track(socket, serve);
    let header: Buffer | null = null;
    const read = (): void => {
      header ??= socket.read(RECORD_HEADER_BYTES) as Buffer | null;
      if (!header) return;
      const isTls = header.length === RECORD_HEADER_BYTES && header[0] === HANDSHAKE_RECORD;
      const record = isTls ? (socket.read(header.readUInt16BE(3)) as Buffer | null) : Buffer.alloc(0);
      if (!record) return;
      socket.off('readable', read).unshift(Buffer.concat([header, record]));
      if (isTls) this.#enqueue(socket, this.#select(record, socket));
      else complete(socket);
    };
    socket.allowHalfOpen = false;
    socket.on('error', () => undefined).on('readable', read);
  }

  #enqueue(socket: Socket, server: Server | undefined): void {
    const remove = this.#queue.add(() => {
      if (!socket.destroyed) server?.emit('connection', socket);
    });
    socket.once('close', remove);
  }

  /**
   * Limits handshakes in time and number. The oldest is closed, so that stalled ones cannot keep new clients
   * out.
   */
  #track(socket: Socket, serve: (socket: Socket) => void): Handshake['complete'] {
    const { clock, limits } = this.#options;
    for (const [key, oldest] of this.#handshakes) {
      if (this.#handshakes.size < Math.min(MAX_HANDSHAKES, limits.maxConnections / 2)) break;
      this.#handshakes.delete(key);
      oldest.socket.destroy();
      this.displacedCount += 1;
    }
    const key = getSocketKey(socket);
    const timer = clock.after(limits.helloTimeoutMs, () => socket.destroy());
    const untrack = (): void => {
      timer.cancel();
      if (this.#handshakes.get(key)?.socket === socket) this.#handshakes.delete(key);
    };
    const complete = (ready: Socket): void => {
      untrack();
      serve(ready);
    };
    socket.once('close', untrack);
    this.#handshakes.set(key, { socket, complete });
    return complete;
  }

  /** A search of the ClientHello is enough: a client may request any name, so the choice grants nothing. */
  #select(clientHello: Buffer, { remoteAddress = '', remotePort = 0 }: Socket): Server | undefined {
    if (clientHello.includes(INTERNAL_DOMAIN)) {
      for (const [name, { server }] of this.#servers)
        if (name !== PUBLIC && clientHello.includes(name)) return server;
      logRefusal(
        this.#options.refusals,
        'refused a connection: its secret or token belongs to another secret; unless a rotation is in progress, compare DECORAFT_SECRET on both sides',
        formatAddress({ host: remoteAddress, port: remotePort }),
      );
    }
    return this.#servers.get(PUBLIC)?.server;
  }

  /** Closes all sockets with an incomplete handshake. */
  close(): void {
    for (const { socket } of this.#handshakes.values()) socket.destroy();
  }
}

/** Equal for a TLS socket and the socket below it. */
export function getSocketKey({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}

/** Returns the certificate that the client has presented, if any. */
export function getClientCertificate(socket: Socket): ClientCertificate | undefined {
  if (!('encrypted' in socket)) return undefined;
  const secure = socket as TLSSocket;
  // `authorized` alone proves nothing: it is also true for a resumed session without a certificate.
  const certificate = secure.getPeerX509Certificate();
  if (!certificate) return undefined;
  const hasExpired = Date.parse(certificate.validTo) < Date.now();
  if (!secure.authorized || hasExpired) {
    const code = hasExpired ? 'CERT_HAS_EXPIRED' : String(secure.authorizationError);
    return { problem: explainCertificateError(code) ?? `is invalid (${code})` };
  }
  // Node escapes commas within names, so no name can imitate the separator.
  const names = certificate.subjectAltName?.split(', ') ?? [];
  return {
    commonName: /(?:^|\n)CN=([^\n]*)/.exec(certificate.subject ?? '')?.[1] ?? '',
    uris: names.filter((name) => name.startsWith('URI:')).map((name) => name.slice('URI:'.length)),
  };
}
