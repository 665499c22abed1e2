import { createHash } from 'node:crypto';

/** Returns 48 bits of the SHA-256 of some JSON values. Logs contain these hashes, so this must never change. */
export function digest(...values: readonly unknown[]): string {
  return createHash('sha256').update(JSON.stringify(values)).digest('hex').slice(0, 12);
}
