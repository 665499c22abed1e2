import 'reflect-metadata';
import * as reference from '@peculiar/x509';
import { fromBER, type Sequence } from 'asn1js';
import { KeyObject, webcrypto, X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { expect, it } from 'vitest';
import { type CertificateRole, signCertificate } from '../../src/rpc/security/x509.js';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const HOSTS = ['a.example', '0.0.0.0', '10.0.0.255', '::', '::1', 'FE80::', 'a:db8::7:0', '1:2:3:4:5:6:7:8'];
/** The two times have different encodings. */
const notBefore = new Date('2049-12-31T23:59:59Z');
const notAfter = new Date('2050-01-01T00:00:00Z');
const issuer = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
const subject = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);

it.each<CertificateRole>([
  { kind: 'authority' },
  { kind: 'leaf', hosts: [], uri: `decoraft://cluster/${'a%2C'.repeat(100)}` },
  { kind: 'leaf', hosts: HOSTS, uri: undefined },
])('signs the same bytes as @peculiar/x509: $kind $hosts', async (role) => {
  const ours = await issue(role);
  const theirs = await reference.X509CertificateGenerator.create({
    serialNumber: ours.serialNumber,
    issuer: new reference.Name([{ CN: [{ utf8String: 'issuer' }] }]),
    subject: new reference.Name([{ CN: [{ utf8String: 'subject' }] }]),
    publicKey: subject.publicKey,
    signingKey: issuer.privateKey,
    signingAlgorithm: ALGORITHM,
    notBefore,
    notAfter,
    extensions: listExtensions(role),
  });
  expect(readSignedPart(ours.raw)).toBe(readSignedPart(new Uint8Array(theirs.rawData)));
  expect(ours.verify(KeyObject.from(issuer.publicKey))).toBe(true);
});

it('names an IPv6 address that ends with one of IPv4', async () => {
  const certificate = await issue({ kind: 'leaf', hosts: ['::ffff:10.0.0.1'], uri: undefined });
  expect(certificate.subjectAltName).toBe('IP Address:0:0:0:0:0:FFFF:A00:1');
});

async function issue(role: CertificateRole): Promise<X509Certificate> {
  const fields = {
    issuer: 'issuer',
    subject: 'subject',
    publicKey: KeyObject.from(subject.publicKey),
    notBeforeMs: notBefore.getTime() + 999,
    notAfterMs: notAfter.getTime() + 999,
    role,
  };
  return new X509Certificate(await signCertificate(fields, KeyObject.from(issuer.privateKey)));
}

function readSignedPart(certificate: Uint8Array): string {
  const signed = (fromBER(certificate).result as Sequence).valueBlock.value.at(0)!;
  return Buffer.from(signed.valueBeforeDecodeView).toString('hex');
}

function listExtensions(role: CertificateRole): reference.Extension[] {
  if (role.kind === 'authority') {
    return [
      new reference.BasicConstraintsExtension(true, 0, true),
      new reference.KeyUsagesExtension(reference.KeyUsageFlags.keyCertSign, true),
    ];
  }
  const { clientAuth, serverAuth } = reference.ExtendedKeyUsage;
  return [
    new reference.BasicConstraintsExtension(false, undefined, true),
    new reference.KeyUsagesExtension(reference.KeyUsageFlags.digitalSignature, true),
    new reference.ExtendedKeyUsageExtension(role.hosts.length > 0 ? [clientAuth, serverAuth] : [clientAuth]),
    new reference.SubjectAlternativeNameExtension([
      ...role.hosts.map((value) => ({ type: isIP(value) ? 'ip' : 'dns', value }) as const),
      ...(role.uri === undefined ? [] : [{ type: 'url', value: role.uri } as const]),
    ]),
  ];
}
