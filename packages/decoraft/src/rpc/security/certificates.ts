/** Issues certificates. Import this file on demand: only a process with a secret needs its library. */
import { createPrivateKey, createPublicKey, generateKeyPair } from 'node:crypto';
import { promisify } from 'node:util';
import type { ClusterKeys } from './keys.js';
import { signCertificate } from './x509.js';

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
  const issuerKey = createPrivateKey({ key: { ...authorityKey }, format: 'jwk' });
  // OpenSSL finds issuers by name, so the authorities of two secrets need different names.
  const issuer = `Decoraft ${pin}`;
  const root = {
    issuer,
    subject: issuer,
    publicKey: createPublicKey(issuerKey),
    notBeforeMs: Date.parse('2000-01-01'),
    notAfterMs: Date.parse('2200-01-01'),
    role: { kind: 'authority' },
  } as const;
  return {
    pin,
    ca: await signCertificate(root, issuerKey),
    async issue({ hosts = [], nowMs, uri }) {
      const { privateKey, publicKey } = await promisify(generateKeyPair)('ec', { namedCurve: 'P-256' });
      const leaf = {
        issuer,
        subject: 'decoraft',
        publicKey,
        notBeforeMs: nowMs - BACKDATE_MS,
        notAfterMs: nowMs + LIFE_MS,
        role: { kind: 'leaf', hosts, uri },
      } as const;
      return {
        cert: await signCertificate(leaf, issuerKey),
        key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
        isDue: (atMs) => atMs >= nowMs + LIFE_MS / 2 || atMs < nowMs - BACKDATE_MS / 2,
      };
    },
  };
}
