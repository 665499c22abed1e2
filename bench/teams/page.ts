import { createHmac, randomBytes } from 'node:crypto';
import { EventEmitter, once } from 'node:events';
import { pathToFileURL } from 'node:url';
import { type CallOptions, type Cluster, connect, type LiveQuery } from 'decoraft/client';
import type { Site, SiteNode } from './site.js';

export const LIST_LENGTH = 50;
const MAX_WAIT_MS = 60_000;

export interface User {
  readonly id: string;
  readonly teamId: string;
}

interface TaskList {
  readonly items: readonly { readonly key: string; readonly isDone: boolean }[];
}

/** The parts of the starter's generated client that its page uses. */
interface App {
  readonly profiles: { get(userId: string): { live: { teams(): LiveQuery<unknown> } } };
  readonly teams: {
    get(teamId: string): {
      live: { members(): LiveQuery<unknown>; tasks(filter: 'all', page: object): LiveQuery<TaskList> };
    };
  };
  readonly tasks: {
    get(key: string): { create(title: string): Promise<void>; setDone(isDone: boolean): Promise<void> };
  };
}

/** Sends the request with which a page starts, and returns its token. The ID of a user also names her login. */
export async function logIn({ secret }: Site, { webAddress }: SiteNode, { id }: User): Promise<string> {
  const signed = `${id}.${createHmac('sha256', secret).update(id).digest('base64')}`;
  const headers = {
    cookie: `better-auth.session_token=${encodeURIComponent(signed)}`,
    'x-forwarded-for': `198.18.${randomBytes(2).join('.')}`,
  };
  const response = await fetch(`http://${webAddress}/api/login`, { method: 'POST', headers });
  if (!response.ok) throw new Error(`the login of ${id} has failed: ${await response.text()}`);
  return ((await response.json()) as { token: string }).token;
}

/** The starter's page in one browser: a login, a connection to one web server, and three live queries. */
export class Page {
  readonly user: User;
  readonly tasks: App['tasks'];
  readonly #cluster: Cluster;
  readonly #list: LiveQuery<TaskList>;
  readonly #queries: readonly LiveQuery<unknown>[];
  readonly #events = new EventEmitter();

  private constructor(user: User, cluster: Cluster, app: App) {
    const { live } = app.teams.get(user.teamId);
    this.user = user;
    this.tasks = app.tasks;
    this.#cluster = cluster;
    this.#list = live.tasks('all', { limit: LIST_LENGTH });
    this.#queries = [app.profiles.get(user.id).live.teams(), this.#list, live.members()];
    for (const query of this.#queries) query.subscribe(() => this.#events.emit('change'));
  }

  /** Resolves when all live queries have a value. */
  static async open(site: Site, node: SiteNode, user: User): Promise<Page> {
    const path = pathToFileURL(site.project.path('dist/generated/client.js')).href;
    const { createAppClient } = (await import(path)) as {
      createAppClient: (cluster: Cluster, options: CallOptions) => App;
    };
    const token = await logIn(site, node, user);
    const cluster = await connect([`ws://${node.webAddress}/db`], { token });
    const page = new Page(user, cluster, createAppClient(cluster, { timeoutMs: MAX_WAIT_MS }));
    await page.#until(() => page.#queries.every((query) => query.getSnapshot().status === 'live'));
    return page;
  }

  /** Resolves when the list is full, and exactly these of its tasks are done. */
  whenShown(doneKeys: ReadonlySet<string>): Promise<void> {
    return this.#until(() => {
      const items = this.#list.getSnapshot().value?.items ?? [];
      return items.length === LIST_LENGTH && items.every(({ key, isDone }) => isDone === doneKeys.has(key));
    });
  }

  close(): Promise<void> {
    return this.#cluster.close();
  }

  async #until(isMet: () => boolean): Promise<void> {
    const signal = AbortSignal.timeout(MAX_WAIT_MS);
    while (!isMet()) await once(this.#events, 'change', { signal });
  }
}
