import { cmd, index, qry, ref, StateMachine } from 'decoraft';

export const PROFILES = ['u0', 'u1', 'u2', 'u3', 'u4', 'u5', 'u6', 'u7'];
export const TAGS = ['red', 'green', 'blue'];
const ALL = { limit: 100 };

/** One state of all profiles, from the entities and from their indexes. An entry is written as `key=entity`. */
export interface Directory {
  readonly names: readonly string[];
  readonly listedNames: readonly string[];
  readonly tags: readonly string[];
  readonly listedTags: readonly string[];
  /** The count of each of {@link TAGS}, and then of all. */
  readonly counts: readonly number[];
}

const open = (key: string) => ref.asSystem(Profile, 'profiles', key);

export class Profile extends StateMachine {
  private name = '';
  private tags: string[] = [];

  @index({ unique: true }) byName(): { key: string } | undefined {
    return this.name ? { key: this.name } : undefined;
  }

  @index({ countPrefix: 1 }) byTag(): { keys: [string][] } {
    return { keys: this.tags.map((tag) => [tag]) };
  }

  @cmd edit(name: string, tags: string[]): void {
    this.name = name;
    this.tags = tags;
  }

  /** Until the end of this command, two profiles have the same name. */
  @cmd swap(other: string): void {
    const { name, tags } = open(other).read();
    open(other).edit(this.name, this.tags);
    this.edit(name, tags);
  }

  /** Assigns one name to two profiles, which no stored entry prevents. It must always fail. */
  @cmd share(other: string, name: string): void {
    open(other).edit(name, []);
    this.name = name;
  }

  @cmd leave(): void {
    this.destroy();
  }

  @qry read(): { name: string; tags: string[] } {
    return { name: this.name, tags: this.tags };
  }

  @qry directory(): Directory {
    const indexes = ref.asSystem(Profile, 'profiles');
    const profiles = PROFILES.map((entity) => ({ entity, ...open(entity).read() }));
    return {
      names: profiles.flatMap(({ entity, name }) => (name ? `${name}=${entity}` : [])),
      listedNames: indexes.byName(ALL).items.map(({ entity, key }) => `${key}=${entity}`),
      tags: profiles.flatMap(({ entity, tags }) => tags.map((tag) => `${tag}=${entity}`)),
      listedTags: indexes.byTag(ALL).items.map(({ entity, key }) => `${key[0]}=${entity}`),
      counts: [...TAGS.map((tag) => indexes.byTag.count([tag])), indexes.byTag.count()],
    };
  }
}
