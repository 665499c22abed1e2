/** Teams with lists of chores, in the style of "Model your data". `sql-server.mjs` is the same application. */
import { type AccessRule, cmd, index, qry, ref, StateMachine } from 'decoraft';

/** The key is the ID of the user. */
export class Teammate extends StateMachine {
  static readonly entities = 'teammates';
  static override readonly access = 'owner';
  private name = '';

  @cmd rename(name: string): void {
    this.name = name;
  }

  @qry getName(): string {
    return this.name;
  }
}

/** Its members read it, and only a backend changes it. */
export class Squad extends StateMachine {
  static readonly entities = 'squads';
  static override readonly access: AccessRule<Squad> = (caller, _key, squad, { kind }) =>
    kind === 'qry' && squad.members.has(caller.id);
  private members = new Set<string>();

  @cmd setMembers(ids: string[]): void {
    this.members = new Set(ids);
  }

  @qry has(id: string): boolean {
    return this.members.has(id);
  }

  /** Checks only the rule of the squad. */
  @qry unguarded() {
    return this.listLatest().map(({ entity }) => ref.asSystem(Chore, entity).read());
  }

  /** Also checks the rule of each chore. */
  @qry guarded() {
    return this.listLatest().map(({ entity }) => ref(Chore, entity).read());
  }

  /** Also has another result for each member. */
  @qry personal() {
    return this.guarded().map((chore) => ({ ...chore, isOwn: chore.author === this.context.principal.id }));
  }

  private listLatest() {
    return ref.asSystem(Chore).bySquad({ prefix: [this.key], reverse: true, limit: 50 }).items;
  }
}

/** The key is the key of the squad, a slash, and a number. */
export class Chore extends StateMachine {
  static readonly entities = 'chores';
  static override readonly access: AccessRule<Chore> = (caller, key) =>
    ref(Squad, getSquad(key)).has(caller.id);
  private text = '';
  private author = '';
  private stamp = 0;

  @index bySquad() {
    return { key: [getSquad(this.key), this.stamp] as const };
  }

  /** The highest stamp wins, so the order in which edits arrive does not matter. */
  @cmd write(text: string, stamp: number): void {
    if (stamp < this.stamp) return;
    this.text = text;
    this.author = this.context.principal.id;
    this.stamp = stamp;
  }

  @qry read(): { key: string; text: string; stamp: number; author: string; name: string } {
    const name = ref.asSystem(Teammate, this.author).getName();
    return { key: this.key, text: this.text, stamp: this.stamp, author: this.author, name };
  }
}

function getSquad(choreKey: string): string {
  return choreKey.split('/')[0]!;
}
