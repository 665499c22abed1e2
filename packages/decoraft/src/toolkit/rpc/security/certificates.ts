/** Issues certificates. Import this file on demand: only a process with a secret needs its large library. */
import 'reflect-metadata';
import {
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectAlternativeNameExtension,
  X509CertificateGenerator,
} from '@peculiar/x509';
import { KeyObject, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import type { ClusterKeys } from './keys.js';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
const HOUR_MS = 3_600_000;
const LIFE_MS = 24 * HOUR_MS;
/** Certificates are valid before their issue, for machines whose clock is late. */
const BACKDATE_MS = HOUR_MS;

export interface CertificateRequest {
  /** The identity of a client: `decoraft://cluster/<node>` or `decoraft://admin/<name>`. */
  readonly uri?: string;
  /** The names and IP addresses of a server. */
  readonly hosts?: readonly string[];
  readonly nowMs: number;
}

/** A certificate and its private key, as PEM. */
export interface IssuedCertificate {
  readonly cert: string;
  readonly key: string;
  /** Whether half of its life has passed, or the clock was set back. */
  readonly isDue: (nowMs: number) => boolean;
}

/** The certificate authority of a secret. Every holder of the secret builds an equivalent one. */
export interface Authority {
  readonly pin: string;
  /** Its own certificate, as PEM. */
  readonly ca: string;
  /** Issues a certificate for a new key, valid for 24 hours. */
  issue(request: CertificateRequest): Promise<IssuedCertificate>;
}

export async function createAuthority({ authorityKey, pin }: ClusterKeys): Promise<Authority> {
  const { subtle } = webcrypto;
  const { d: _private, ...publicKey } = authorityKey;
  const signer = {
    // OpenSSL finds issuers by name, so the authorities of two secrets need different names.
    issuer: `CN=Decoraft ${pin}`,
    signingKey: await subtle.importKey('jwk', authorityKey, ALGORITHM, false, ['sign']),
    signingAlgorithm: ALGORITHM,
  };
  const root = await X509CertificateGenerator.create({
    ...signer,
    subject: signer.issuer,
    publicKey: await subtle.importKey('jwk', publicKey, ALGORITHM, true, ['verify']),
    notBefore: new Date('2000-01-01'),
    notAfter: new Date('2200-01-01'),
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign, true),
    ],
  });
  const ca = root.toString('pem');
  return {
    pin,
    ca,
    async issue(request) {
      const { nowMs } = request;
      const pair = await subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
      const leaf = await X509CertificateGenerator.create({
        ...signer,
        subject: 'CN=decoraft',
        publicKey: pair.publicKey,
        notBefore: new Date(nowMs - BACKDATE_MS),
        notAfter: new Date(nowMs + LIFE_MS),
        extensions: createExtensions(request),
      });
      return {
        cert: leaf.toString('pem'),
        key: KeyObject.from(pair.privateKey).export({ type: 'pkcs8', format: 'pem' }),
        isDue: (atMs) => atMs >= nowMs + LIFE_MS / 2 || atMs < nowMs - BACKDATE_MS / 2,
      };
    },
  };
}

function createExtensions({ hosts = [], uri }: CertificateRequest) {
  return [
    new BasicConstraintsExtension(false, undefined, true),
    new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
    new ExtendedKeyUsageExtension([
      ExtendedKeyUsage.clientAuth,
      ...(hosts.length > 0 ? [ExtendedKeyUsage.serverAuth] : []),
    ]),
    new SubjectAlternativeNameExtension([
      ...hosts.map((value) => ({ type: isIP(value) ? 'ip' : 'dns', value }) as const),
      ...(uri === undefined ? [] : [{ type: 'url', value: uri } as const]),
    ]),
  ];
}
