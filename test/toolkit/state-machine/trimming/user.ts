export interface User {
  name: string;
  score: number;
  passwordHash: string;
}

export type Profile = Omit<User, 'passwordHash'>;

/** A check of arguments would refuse this score. It must not keep the hash from being removed. */
export const createUser = (name: string): User => ({ name, score: Number.NaN, passwordHash: 'hash' });

/** The tag tells the members apart, so a value that has both kinds of property keeps only those of its kind. */
export type Card = ({ kind: 'public' } & Profile) | ({ kind: 'own' } & User);

export function createCard(user: User): Card {
  const card = { ...user, kind: 'public' } as const;
  return card;
}

export class NameTaken extends Error {
  readonly code = 'name-taken';
  readonly data: { holder: Profile; byName: Map<string, Card> };

  constructor(holder: User) {
    super('this name is taken');
    this.data = { holder, byName: new Map([[holder.name, createCard(holder)]]) };
  }
}

/** Declares no data. */
export class Closed extends Error {
  readonly code = 'closed';
}
