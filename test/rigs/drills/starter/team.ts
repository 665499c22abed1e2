import type { LiveQuery } from 'decoraft/client';
import { deepStrictEqual, rejects } from 'node:assert';
import { isDeepStrictEqual } from 'node:util';
import { until } from '../../../support/node-process.js';
import type { Journal } from './journal.js';
import type { App, PageCode, TaskRow, User } from './user.js';

/** The limit of the page. */
const PAGE = { limit: 50 };
/** The promise of the login, for the end of a session. */
const LOGOUT_MS = 10_000;

/** One team with the open page of its owner, and a model of what that page must show. */
export class Team {
  readonly id: string;
  /** The owner comes first. Guests are not listed. */
  members: readonly User[];
  /** The acknowledged tasks, the newest first. */
  tasks: readonly TaskRow[] = [];
  readonly #journal: Journal;
  readonly #shownTasks: LiveQuery<{ items: TaskRow[] }>;
  readonly #shownMembers: LiveQuery<{ name: string }[]>;
  readonly #shownTeams: LiveQuery<{ id: string }[]>;
  readonly #subscriptions: readonly (() => void)[];
  #edits = 0;

  private constructor(id: string, members: readonly User[], app: App, journal: Journal) {
    this.id = id;
    this.members = members;
    this.#journal = journal;
    this.#shownTeams = app.profiles.get(members[0]!.id).live.teams();
    this.#shownTasks = app.teams.get(id).live.tasks('all', PAGE);
    this.#shownMembers = app.teams.get(id).live.members();
    this.#subscriptions = [this.#shownTasks, this.#shownMembers, this.#shownTeams].map((query) =>
      query.subscribe(({ error }) => error && journal.fail('live list', error)),
    );
  }

  static async create(members: readonly User[], code: PageCode, journal: Journal): Promise<Team> {
    const [owner, ...others] = members as [User, ...User[]];
    const id = await owner.createTeam('Team');
    for (const user of others) await owner.addMember(id, user);
    const { app, cluster } = await owner.openPage(code);
    cluster.on('reset', () => journal.fail('page', 'its connection was reset'));
    return new Team(id, members, app, journal);
  }

  /** Creates two tasks, completes one, removes one, and so on. A repeated creation or removal would throw. */
  async edit(app: App): Promise<void> {
    const step = this.#edits++ % 4;
    const [newest, previous] = this.tasks as [TaskRow, TaskRow];
    if (step < 2) {
      const task = { key: `${this.id}/${crypto.randomUUID()}`, title: `Task ${this.#edits}`, isDone: false };
      await app.tasks.get(task.key).create(task.title);
      this.tasks = [task, ...this.tasks];
    } else if (step === 2) {
      await app.tasks.get(previous.key).setDone(true);
      this.tasks = this.tasks.with(1, { ...previous, isDone: true });
    } else {
      await app.tasks.get(newest.key).remove();
      this.tasks = this.tasks.slice(1);
    }
  }

  /** A guest logs in, joins, is removed, and logs out. Each change of members must hold for her next call. */
  async receive(guest: User, code: PageCode): Promise<void> {
    const owner = this.members[0]!;
    await guest.logIn('sign-in');
    const { app, cluster } = await guest.openPage(code);
    try {
      const task = app.tasks.get(`${this.id}/${crypto.randomUUID()}`);
      await this.#journal.measure('invitation', () => owner.addMember(this.id, guest));
      await task.create('A visit');
      await task.remove();
      await this.#journal.measure('removal', () => owner.removeMember(this.id, guest));
      await rejects(task.create('Too late'), { code: 'PermissionDenied' });
      await rejects(app.teams.get(this.id).isShared(), { code: 'PermissionDenied' });
      let isReset = false;
      cluster.on('reset', () => (isReset = true));
      await this.#journal.measure('logout', async () => {
        await guest.logOut();
        await until('the logout reaches her page', () => isReset, LOGOUT_MS);
      });
    } finally {
      await guest.closePages();
    }
  }

  /** Ignores later failures of the lists, such as that of a closed connection. */
  stopWatching(): void {
    for (const unsubscribe of this.#subscriptions) unsubscribe();
  }

  /** Waits until both lists are live, and equal the model. */
  async checkPage(): Promise<void> {
    const expected = {
      statuses: ['live', 'live'],
      tasks: this.tasks.slice(0, PAGE.limit),
      members: this.members.map(({ name }) => name),
    };
    const read = () => ({
      statuses: [this.#shownTasks, this.#shownMembers].map((query) => query.getSnapshot().status),
      tasks: this.#shownTasks.current?.items,
      members: this.#shownMembers.current?.map(({ name }) => name),
    });
    await until('the page is right', () => isDeepStrictEqual(read(), expected)).catch(() =>
      deepStrictEqual(read(), expected),
    );
  }
}
