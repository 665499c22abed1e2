/** Hashing takes long and uses random numbers, so it belongs in the web server, and not in a command. */
import { Secret } from 'decoraft/client';
import { randomBytes, scrypt, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';

const HASH_BYTES = 32;

export async function hashPassword(password: string): Promise<Secret> {
  const salt = randomBytes(16).toString('hex');
  const hash = await deriveHash(password, salt);
  return new Secret(`${salt}:${hash.toString('hex')}`);
}

export async function isPassword(password: string, stored: Secret): Promise<boolean> {
  const [salt = '', expected = ''] = stored.reveal().split(':');
  const hash = await deriveHash(password, salt);
  return timingSafeEqual(hash, Buffer.from(expected, 'hex'));
}

function deriveHash(password: string, salt: string): Promise<Buffer> {
  return promisify<string, string, number, Buffer>(scrypt)(password, salt, HASH_BYTES);
}
