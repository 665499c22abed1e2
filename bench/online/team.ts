import { deepStrictEqual } from 'node:assert';
import { randomInt } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import type { Edit, Page, Site, View } from './sites.js';

const CHORE_COUNT = 100;
const LIST_LENGTH = 50;
const MAX_WAIT_MS = 60_000;

/** The pages of one team, and a model of the list that they should show. */
export class Team {
  readonly #site: Site;
  readonly #key: string;
  readonly #users: string[];
  readonly #view: View;
  readonly #pages: Page[] = [];
  /** In the order of the users. */
  readonly #lists: (readonly Edit[] | undefined)[];
  readonly #model = new Map<string, Edit & { readonly author: string; readonly name: string }>();
  readonly #events = new EventEmitter();
  #stamp = 0;

  private constructor(site: Site, key: string, size: number, view: View) {
    this.#site = site;
    this.#key = key;
    this.#users = Array.from({ length: size }, (_, at) => `${key}-user${at}`);
    this.#lists = this.#users.map(() => undefined);
    this.#view = view;
  }

  static async createAll(site: Site, count: number, size: number, view: View): Promise<Team[]> {
    const teams = Array.from({ length: count }, (_, at) => new Team(site, `team${at}`, size, view));
    for (const team of teams) await site.createTeam(team.#key, team.#users);
    return teams;
  }

  get staleCount(): number {
    return this.#lists.filter((list) => !list).length;
  }

  async connect(): Promise<void> {
    for (const user of this.#users) this.#pages.push(await this.#site.open(this.#key, user));
  }

  async createChores(): Promise<void> {
    await Promise.all(Array.from({ length: CHORE_COUNT }, (_, chore) => this.edit(chore)));
  }

  async watch(): Promise<void> {
    for (const [at, page] of this.#pages.entries()) {
      page.watch(this.#view, (list) => {
        this.#lists[at] = list;
        this.#events.emit('list');
      });
    }
    await this.whenCurrent();
  }

  /** Changes a chore as a random member. */
  async edit(chore = randomInt(CHORE_COUNT)): Promise<void> {
    const member = randomInt(this.#users.length);
    const author = this.#users[member]!;
    const stamp = ++this.#stamp;
    const edit = {
      key: `${this.#key}/${chore}`,
      text: `Edit ${stamp} of a chore that has a title of one line`,
      stamp,
    };
    this.#model.set(edit.key, { ...edit, author, name: author.toUpperCase() });
    await this.#pages[member]!.write(edit);
  }

  /** Resolves when all pages show the last edit. */
  async whenCurrent(): Promise<void> {
    const signal = AbortSignal.timeout(MAX_WAIT_MS);
    while (this.#lists.some((list) => list?.[0]?.stamp !== this.#stamp))
      await once(this.#events, 'list', { signal });
  }

  /** Makes a last edit, compares each list with the model, and closes the pages. */
  async finish(): Promise<void> {
    await this.edit();
    await this.whenCurrent();
    const latest = [...this.#model.values()]
      .toSorted((left, right) => right.stamp - left.stamp)
      .slice(0, LIST_LENGTH);
    for (const [at, user] of this.#users.entries()) {
      const personal = latest.map((chore) => ({ ...chore, isOwn: chore.author === user }));
      deepStrictEqual(this.#lists[at], this.#view === 'personal' ? personal : latest);
    }
    await Promise.all(this.#pages.map((page) => page.close()));
  }
}
