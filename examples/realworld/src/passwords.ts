/** Hashing takes long and uses random numbers, so it belongs in the web server, and not in a command. */
import { randomBytes, scrypt, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';

export async function hashPassword(
  password: string,
  salt = randomBytes(16).toString('hex'),
): Promise<string> {
  const hash = (await promisify(scrypt)(password, salt, 32)) as Buffer;
  return `${salt}:${hash.toString('hex')}`;
}

export async function isPassword(password: string, stored: string): Promise<boolean> {
  const hash = await hashPassword(password, stored.split(':')[0]);
  return timingSafeEqual(Buffer.from(hash), Buffer.from(stored));
}
