/**
 * The keys of records and of their index. `../index.ts` becomes a part of the users' own releases, and relies on the
 * keys of records and of plain values. So a later version must keep both.
 */
import { Secret } from 'decoraft';
import { createHash } from 'node:crypto';
import { toPlain, type Value } from './records.js';

export type KeyPart = string | number | boolean | null;
export type ValueKey = [model: string, column: string, value: KeyPart];

export function toRecordKey(model: string, id: string): string {
  return `${model}/${id}`;
}

/** Digests have no useful order, so the index keeps them apart from the plain values of the same field. */
export function toSecretColumn(field: string): string {
  return `#${field}`;
}

/** Tools do not mask keys, so the index has only a digest of a secret. */
export function toValueKey(model: string, field: string, value: Value): ValueKey {
  if (value instanceof Secret) return [model, toSecretColumn(field), toDigest(value.reveal())];
  return [model, field, toPlain(value)];
}

/** A text has two possible keys, because the schema may have changed whether its field is secret. */
export function listValueKeys(model: string, field: string, value: Value): ValueKey[] {
  const plain = toPlain(value);
  const forms = typeof plain === 'string' ? [plain, new Secret(plain)] : [plain];
  return forms.map((form) => toValueKey(model, field, form));
}

export function toDigest(text: string): string {
  return createHash('sha256').update(text).digest('base64url').slice(0, 22);
}
