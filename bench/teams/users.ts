import { decoraftAdapter } from '@decoraft/better-auth/server';
import { betterAuth } from 'better-auth';
import { organization } from 'better-auth/plugins';
import { connect } from 'decoraft/client';
import { getSlot, SLOT_COUNT } from 'decoraft/internal/protocol';
import { callEach } from '../state/rig.js';
import { LIST_LENGTH, logIn, Page, type User } from './page.js';
import type { Site, SiteNode } from './site.js';

const TEAM_COUNT = 12;
const TEAM_SIZE = 10;
/** Few, because all nodes run each write of the login, on the same cores and with cold code. */
const LOGIN_CALLERS = 3;
/** The default of Better Auth. It would extend a shorter login, which is a write. */
const LOGIN_LIFE_MS = 7 * 86_400_000;

/** The slots of the teams are evenly spaced, so that all parts get equal shares. */
const TEAM_IDS = Array.from({ length: TEAM_COUNT }, (_, at) => findTeamId(at));
/** Consecutive users are in different teams. */
const USERS: readonly User[] = Array.from({ length: TEAM_COUNT * TEAM_SIZE }, (_, at) => ({
  id: `user${at}`,
  teamId: TEAM_IDS[at % TEAM_COUNT]!,
}));

/** Teams whose members all have their page open, and a model of their tasks. */
export class Users {
  readonly #site: Site;
  /** In the order of {@link USERS}. */
  readonly #pages: Page[] = [];
  readonly #doneKeys = new Set<string>();
  readonly #editCounts = new Map<string, number>();

  private constructor(site: Site) {
    this.#site = site;
  }

  static async create(site: Site): Promise<Users> {
    await createLogins(site);
    for (const user of USERS.slice(0, TEAM_COUNT)) await createTasks(site, user);
    const users = new Users(site);
    // Like a load balancer, this gives each node the same number of pages, without regard to their teams.
    const shuffled = USERS.toSorted((left, right) => getSlot(left.id) - getSlot(right.id));
    for (const user of USERS) {
      const node = site.nodes[shuffled.indexOf(user) % site.nodes.length]!;
      users.#pages.push(await Page.open(site, node, user));
    }
    return users;
  }

  /** The users take turns. */
  readonly edit = (number: number): Promise<void> => this.#toggleTask(this.#pages[number % USERS.length]!);

  readonly login = async (number: number): Promise<void> => {
    await logIn(this.#site, this.#drawNode(), USERS[number % USERS.length]!);
  };

  /** Logs in, opens a further page, makes one edit and leaves. */
  readonly visit = async (number: number): Promise<void> => {
    const page = await Page.open(this.#site, this.#drawNode(), USERS[number % USERS.length]!);
    await this.#toggleTask(page);
    await page.close();
  };

  /** Closes the pages. Throws unless each list has become equal to the model. */
  async finish(): Promise<void> {
    for (const page of this.#pages) await page.whenShown(this.#doneKeys);
    await Promise.all(this.#pages.map((page) => page.close()));
  }

  /** Like a load balancer, this ignores the teams. */
  #drawNode(): SiteNode {
    const { nodes } = this.#site;
    return nodes[Math.floor(Math.random() * nodes.length)]!;
  }

  #toggleTask({ tasks, user: { teamId } }: Page): Promise<void> {
    const count = this.#editCounts.get(teamId) ?? 0;
    this.#editCounts.set(teamId, count + 1);
    const key = getTaskKey(teamId, count % LIST_LENGTH);
    if (!this.#doneKeys.delete(key)) this.#doneKeys.add(key);
    return tasks.get(key).setDone(this.#doneKeys.has(key));
  }
}

async function createLogins({ addresses, secret }: Site): Promise<void> {
  await using cluster = await connect(addresses, { secret });
  const database = decoraftAdapter(cluster);
  const auth = betterAuth({ baseURL: 'http://127.0.0.1', secret, database, plugins: [organization()] });
  const { adapter } = await auth.$context;
  const create = (model: string, data: object) =>
    adapter.create({ model, data: { createdAt: new Date(), ...data }, forceAllowId: true });
  for (const id of TEAM_IDS) await create('organization', { id, name: id, slug: id });
  await callEach(0, USERS.length, LOGIN_CALLERS, async (at) => {
    const { id, teamId } = USERS[at]!;
    await create('user', { id, name: id, email: `${id}@example.org` });
    await create('session', { id, token: id, userId: id, expiresAt: new Date(Date.now() + LOGIN_LIFE_MS) });
    await create('member', { organizationId: teamId, userId: id, role: 'member' });
  });
}

async function createTasks(site: Site, user: User): Promise<void> {
  const page = await Page.open(site, site.nodes[0]!, user);
  const tasks = Array.from({ length: LIST_LENGTH }, (_, at) => page.tasks.get(getTaskKey(user.teamId, at)));
  await Promise.all(tasks.map((task, at) => task.create(`Task ${at}, which has a title of one line`)));
  await page.close();
}

/** The number is as long as the UUIDs of the starter's page. */
function getTaskKey(teamId: string, number: number): string {
  return `${teamId}/${String(number).padStart(36, '0')}`;
}

/** Returns an ID whose slot lies in the given one of {@link TEAM_COUNT} equal ranges. */
function findTeamId(range: number): string {
  for (let number = 0; ; number++) {
    const id = `team${number}`;
    if (Math.floor((getSlot(id) * TEAM_COUNT) / SLOT_COUNT) === range) return id;
  }
}
