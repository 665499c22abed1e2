import { deepStrictEqual } from 'node:assert';
import { mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Build } from './build.js';
import type { Site } from './site.js';
import type { Team } from './team.js';
import type { User } from './user.js';

interface Tables {
  tasks: { _key: string; title: string; isDone: boolean };
  authRecords: { model: string; fields: Record<string, string> };
  authMembers: { _key: string; member: { id: string; name: string; roles: string[] } };
}

/** The stored data of all parts at one moment. */
export class Dump {
  readonly #folder: string;

  private constructor(folder: string) {
    this.#folder = folder;
  }

  static async take(site: Site, build: Build): Promise<Dump> {
    const folder = join(mkdtempSync(build.path('dump-')), 'tables');
    await build.decoraft(
      'dump',
      '--to',
      folder,
      '--app',
      'dist/node.js',
      '--addresses',
      site.nodes[0]!.address,
    );
    return new Dump(folder);
  }

  /** Throws unless the tasks and the members equal the model, and each copy equals its record. */
  check(teams: readonly Team[]): void {
    deepStrictEqual(
      sort(this.#read('tasks').map(({ _key, isDone, title }) => [_key, title, isDone])),
      sort(teams.flatMap(({ tasks }) => tasks.map(({ isDone, key, title }) => [key, title, isDone]))),
    );
    const copies = this.#read('authMembers');
    deepStrictEqual(
      sort(copies.map(({ _key, member }) => [_key, member.name])),
      sort(teams.flatMap((team) => team.members.map(({ id, name }) => [`${team.id}/${id}`, name]))),
    );
    const records = this.#read('authRecords')
      .filter(({ model }) => model === 'member')
      .map(({ fields }) => fields);
    deepStrictEqual(
      sort(copies.map(({ _key, member }) => [_key, member.id, member.roles.join()])),
      sort(records.map(({ id, organizationId, role, userId }) => [`${organizationId}/${userId}`, id, role])),
    );
  }

  /**
   * Returns the rows of all tables that have the ID or the name of a user. Her invitations do not count: an erasure
   * leaves them to their teams, and their timers keep her ID.
   */
  search({ id, name }: User): string[] {
    const lines = readdirSync(this.#folder).flatMap((file) => this.#readLines(file));
    return lines.filter(
      (line) => (line.includes(id) || line.includes(name)) && !line.includes('"invitation/'),
    );
  }

  #read<Name extends keyof Tables>(name: Name): Tables[Name][] {
    return this.#readLines(`${name}.jsonl`).map((line) => JSON.parse(line) as Tables[Name]);
  }

  #readLines(file: string): string[] {
    return readFileSync(join(this.#folder, file), 'utf8').split('\n').filter(Boolean);
  }
}

function sort(rows: readonly unknown[]): string[] {
  return rows.map((row) => JSON.stringify(row)).toSorted();
}
