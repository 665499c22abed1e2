import type { Cluster, connect, LiveQuery } from 'decoraft/client';
import { writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import type { Build } from './build.js';

export interface TaskRow {
  readonly key: string;
  readonly title: string;
  readonly isDone: boolean;
}

/** The part of the starter's generated client that the drill uses. */
export interface App {
  readonly tasks: {
    get(key: string): {
      create(title: string): Promise<void>;
      setDone(isDone: boolean): Promise<void>;
      remove(): Promise<void>;
    };
  };
  readonly teams: {
    get(id: string): {
      isShared(): Promise<boolean>;
      readonly live: {
        tasks(filter: 'all', page: { limit: number }): LiveQuery<{ items: TaskRow[] }>;
        members(): LiveQuery<{ name: string }[]>;
      };
    };
  };
  readonly profiles: { get(id: string): { readonly live: { teams(): LiveQuery<{ id: string }[]> } } };
}

/** The client code in the page of one build. */
export interface PageCode {
  readonly connect: typeof connect;
  createAppClient(cluster: Cluster): App;
}

export interface Page {
  readonly cluster: Cluster;
  readonly app: App;
}

const PASSWORD = 'correct horse battery';

export function loadPageCode(build: Build): Promise<PageCode> {
  const path = build.path('dist/page-code.js');
  writeFileSync(path, "export { connect } from 'decoraft/client';\nexport * from './generated/client.js';");
  return import(pathToFileURL(path).href) as Promise<PageCode>;
}

/** A browser with a cookie, which calls the routes that the page calls. */
export class User {
  static #addresses = 0;
  readonly name: string;
  readonly email: string;
  id = '';
  readonly #origin: string;
  readonly #clusters: Cluster[] = [];
  #cookie = '';
  /** Only reported in a header, because the login limits the requests of each address. */
  #address = '';

  constructor(origin: string, number: number) {
    this.#origin = origin;
    this.name = `User ${number}.`;
    this.email = `${number}@example.org`;
  }

  async logIn(route: 'sign-up' | 'sign-in'): Promise<void> {
    this.#address = `192.0.2.${1 + (User.#addresses++ % 250)}`;
    const { email, name } = this;
    const { user } = await this.#call<{ user: { id: string } }>(`${route}/email`, {
      email,
      name,
      password: PASSWORD,
    });
    this.id = user.id;
  }

  async logOut(): Promise<void> {
    await this.#call('sign-out', {});
  }

  /** Returns its ID. */
  async createTeam(name: string): Promise<string> {
    return (await this.#call('organization/create', { name, slug: crypto.randomUUID() })).id;
  }

  async addMember(organizationId: string, user: User): Promise<void> {
    const invitee = { organizationId, email: user.email, role: 'member' };
    const { id } = await this.#call('organization/invite-member', invitee);
    await user.#call('organization/accept-invitation', { invitationId: id });
  }

  async removeMember(organizationId: string, user: User): Promise<void> {
    await this.#call('organization/remove-member', { organizationId, memberIdOrEmail: user.email });
  }

  /** Connects as the page does, with the default options. */
  async openPage(code: PageCode): Promise<Page> {
    const token = async (): Promise<string | undefined> => {
      const response = await this.#post('token', {});
      if (response.status === 401) return undefined;
      if (!response.ok) throw new Error(`no token: HTTP ${response.status}`);
      return response.text();
    };
    const cluster = await code.connect([`${this.#origin.replace('http', 'ws')}/db`], { token });
    this.#clusters.push(cluster);
    return { cluster, app: code.createAppClient(cluster) };
  }

  async closePages(): Promise<void> {
    await Promise.all(this.#clusters.splice(0).map((cluster) => cluster.close()));
  }

  async #call<Result = { id: string }>(route: string, body: object): Promise<Result> {
    const response = await this.#post(`auth/${route}`, body);
    if (!response.ok) throw new Error(`${route}: HTTP ${response.status} ${await response.text()}`);
    this.#cookie = response.headers.getSetCookie()[0]?.split(';')[0] ?? this.#cookie;
    return (await response.json()) as Result;
  }

  #post(path: string, body: object): Promise<Response> {
    const headers = {
      cookie: this.#cookie,
      origin: this.#origin,
      'content-type': 'application/json',
      'x-forwarded-for': this.#address,
    };
    return fetch(`${this.#origin}/api/${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
  }
}
