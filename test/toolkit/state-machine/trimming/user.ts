export interface User {
  name: string;
  score: number;
  passwordHash: string;
}

export type Profile = Omit<User, 'passwordHash'>;

/** A check of arguments would refuse this score. It must not keep the hash from being removed. */
export const createUser = (name: string): User => ({ name, score: Number.NaN, passwordHash: 'hash' });
