/**
 * The layout of the two kinds of certificates that a secret issues (RFC 5280). `asn1js` encodes them, and
 * `node:crypto` signs them. Only OpenSSL reads and verifies certificates.
 *
 * `@peculiar/x509` could write them too, but takes almost half a second to load. A test compares
 * the output of both, byte for byte.
 */
import * as asn1 from 'asn1js';
import { type KeyObject, randomBytes, sign, X509Certificate } from 'node:crypto';
import { isIPv4, isIPv6 } from 'node:net';
import { promisify } from 'node:util';

const OID = {
  commonName: '2.5.4.3',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  extendedKeyUsage: '2.5.29.37',
  serverAuth: '1.3.6.1.5.5.7.3.1',
  clientAuth: '1.3.6.1.5.5.7.3.2',
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
} as const;
/** The class of the tags in {@link TAG}, as `asn1js` numbers it. */
const CONTEXT_SPECIFIC = 3;
const TAG = { version: 0, extensions: 3, dnsName: 2, uri: 6, ipAddress: 7 } as const;
const KEY_USAGE_BIT = { digitalSignature: 0, keyCertSign: 5 } as const;
const VERSION_3 = 2;

export type CertificateRole =
  | { readonly kind: 'authority' }
  /** A client. With hosts, also a server. */
  | { readonly kind: 'leaf'; readonly hosts: readonly string[]; readonly uri: string | undefined };

export interface CertificateFields {
  /** A common name, like `subject`. */
  readonly issuer: string;
  readonly subject: string;
  readonly publicKey: KeyObject;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  readonly role: CertificateRole;
}

/** Returns the certificate as PEM. `issuerKey` must be a private ECDSA key. */
export async function signCertificate(fields: CertificateFields, issuerKey: KeyObject): Promise<string> {
  const algorithm = toSequence(toIdentifier(OID.ecdsaWithSha256));
  // TBSCertificate (§4.1).
  const contents = toSequence(
    toTagged(TAG.version, new asn1.Integer({ value: VERSION_3 })),
    createSerialNumber(),
    algorithm,
    toName(fields.issuer),
    toSequence(toTime(fields.notBeforeMs), toTime(fields.notAfterMs)),
    toName(fields.subject),
    asn1.fromBER(fields.publicKey.export({ type: 'spki', format: 'der' })).result,
    toTagged(TAG.extensions, toSequence(...listExtensions(fields.role))),
  );
  const signature = await promisify(sign)('sha256', Buffer.from(contents.toBER()), issuerKey);
  const certificate = toSequence(contents, algorithm, new asn1.BitString({ valueHex: signature }));
  return new X509Certificate(Buffer.from(certificate.toBER())).toString();
}

function listExtensions(role: CertificateRole): readonly asn1.Sequence[] {
  if (role.kind === 'authority') {
    const isAuthority = new asn1.Boolean({ value: true });
    const maxIntermediates = new asn1.Integer({ value: 0 });
    return [
      toExtension(OID.basicConstraints, toSequence(isAuthority, maxIntermediates), { isCritical: true }),
      toKeyUsage(KEY_USAGE_BIT.keyCertSign),
    ];
  }
  const { hosts, uri } = role;
  const purposes = hosts.length > 0 ? [OID.clientAuth, OID.serverAuth] : [OID.clientAuth];
  const names = hosts.map((host) =>
    isIp(host) ? toAltName(TAG.ipAddress, parseIp(host)) : toAltName(TAG.dnsName, Buffer.from(host)),
  );
  if (uri !== undefined) names.push(toAltName(TAG.uri, Buffer.from(uri)));
  return [
    toExtension(OID.basicConstraints, toSequence(), { isCritical: true }),
    toKeyUsage(KEY_USAGE_BIT.digitalSignature),
    toExtension(OID.extendedKeyUsage, toSequence(...purposes.map(toIdentifier))),
    toExtension(OID.subjectAltName, toSequence(...names)),
  ];
}

function toExtension(id: string, value: asn1.BaseBlock, { isCritical = false } = {}): asn1.Sequence {
  // DER omits a field that has its default value.
  const critical = isCritical ? [new asn1.Boolean({ value: true })] : [];
  return toSequence(toIdentifier(id), ...critical, new asn1.OctetString({ valueHex: value.toBER() }));
}

function toKeyUsage(bit: number): asn1.Sequence {
  const bits = new asn1.BitString({ valueHex: Uint8Array.of(0x80 >> bit), unusedBits: 7 - bit });
  return toExtension(OID.keyUsage, bits, { isCritical: true });
}

function createSerialNumber(): asn1.Integer {
  // With this first byte, the number is positive and has no leading zero (§4.1.2.2).
  return new asn1.Integer({ valueHex: Uint8Array.of(1, ...randomBytes(16)) });
}

function toName(commonName: string): asn1.Sequence {
  const attribute = toSequence(toIdentifier(OID.commonName), new asn1.Utf8String({ value: commonName }));
  return toSequence(new asn1.Set({ value: [attribute] }));
}

/** Times are whole seconds, and their type depends on the year (§4.1.2.5). */
function toTime(timeMs: number): asn1.BaseBlock {
  const valueDate = new Date(Math.floor(timeMs / 1_000) * 1_000);
  const Time = valueDate.getUTCFullYear() < 2050 ? asn1.UTCTime : asn1.GeneralizedTime;
  return new Time({ valueDate });
}

/** `isIP` of Node.js would take several milliseconds to compile its pattern for IPv6. */
const isIp = (host: string): boolean => isIPv4(host) || (host.includes(':') && isIPv6(host));

function parseIp(address: string): Uint8Array {
  if (isIPv4(address)) return Uint8Array.from(address.split('.'), Number);
  // A URL has only hexadecimal groups, even if the address ends with one of IPv4.
  const halves = new URL(`http://[${address}]`).hostname.slice(1, -1).split('::');
  const [head = '', tail = ''] = halves.map((half) =>
    half.replaceAll(/(\w+):?/g, (_match, group: string) => group.padStart(4, '0')),
  );
  return Buffer.from(head.padEnd(32 - tail.length, '0') + tail, 'hex');
}

function toAltName(tagNumber: number, valueHex: Uint8Array): asn1.Primitive {
  return new asn1.Primitive({ idBlock: { tagClass: CONTEXT_SPECIFIC, tagNumber }, valueHex });
}

function toTagged(tagNumber: number, value: asn1.BaseBlock): asn1.Constructed {
  return new asn1.Constructed({ idBlock: { tagClass: CONTEXT_SPECIFIC, tagNumber }, value: [value] });
}

const toSequence = (...value: asn1.BaseBlock[]): asn1.Sequence => new asn1.Sequence({ value });
const toIdentifier = (value: string): asn1.ObjectIdentifier => new asn1.ObjectIdentifier({ value });
