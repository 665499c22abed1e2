import { type AccessRule, cmd, index, qry, ref, Secret, StateMachine } from 'decoraft';
import { Refusal } from './refusal.js';
import type { Account, Profile } from './views.js';

/** A feed reads an index once for each followed user. */
const MAX_FOLLOWED = 500;

/** The key is a random ID, which stays when the user takes another name. */
export class User extends StateMachine {
  static readonly entities = 'users';

  /** The methods for passwords are not listed, so only the web server can call them, with its secret. */
  static override readonly access: AccessRule<User> = (caller, id, _user, { method }) =>
    caller.id === id && ['read', 'follow', 'unfollow', 'listFollowed', 'isFollowing'].includes(method);

  private account: Account = { username: '', email: '', bio: null, image: null };
  private passwordHash = new Secret('');
  private followedIds = new Set<string>();

  @index({ unique: true }) byUsername() {
    return { key: this.account.username };
  }

  @index({ unique: true }) byEmail() {
    return { key: this.account.email };
  }

  @cmd({ creates: true }) register(username: string, email: string, passwordHash: Secret): void {
    this.declareOwner(this.key);
    this.update({ username, email }, passwordHash);
  }

  @cmd update(changes: Partial<Account>, passwordHash?: Secret): void {
    this.account = { ...this.account, ...changes };
    if (passwordHash) this.passwordHash = passwordHash;
  }

  @qry read(): Account {
    return this.account;
  }

  @qry getPasswordHash(): Secret {
    return this.passwordHash;
  }

  @cmd follow(username: string): Profile {
    const id = getUserId(username);
    this.followedIds.add(id);
    // A command that throws changes nothing.
    if (this.followedIds.size > MAX_FOLLOWED) {
      throw new Refusal('too-many-follows', `you can follow at most ${MAX_FOLLOWED} users`);
    }
    return getProfile(id, this.key);
  }

  @cmd unfollow(username: string): Profile {
    const id = getUserId(username);
    this.followedIds.delete(id);
    return getProfile(id, this.key);
  }

  @qry listFollowed(): string[] {
    return [...this.followedIds];
  }

  @qry isFollowing(id: string): boolean {
    return this.followedIds.has(id);
  }
}

export function findUserId(username: string): string | undefined {
  const { items } = ref.asSystem(User).byUsername({ prefix: username, limit: 1 });
  return items[0]?.entity;
}

export function getUserId(username: string): string {
  const id = findUserId(username);
  if (id === undefined) throw new Refusal('profile-not-found', `no user has the name ${username}`);
  return id;
}

/** Returns the public part of an account. */
export function getProfile(id: string, viewerId: string): Profile {
  // Comments stay when their author is erased.
  if (!ref.exists(User, id)) return { username: '', bio: null, image: null, following: false };

  // The viewer may not read this account, so `asSystem` skips its rule. The email address stays here.
  const { bio, image, username } = ref.asSystem(User, id).read();
  const following = ref.exists(User, viewerId) && ref(User, viewerId).isFollowing(id);
  return { username, bio, image, following };
}
