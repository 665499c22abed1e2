/** The clients of both versions of the application. */
import { EventEmitter, once } from 'node:events';
import { connect, type ConnectOptions } from 'decoraft/client';
import { createToken } from 'decoraft/server';
import { WebSocket } from 'ws';
import { createAppClient } from './generated/client.js';

export type View = 'unguarded' | 'guarded' | 'personal';

export interface Edit {
  readonly key: string;
  readonly text: string;
  readonly stamp: number;
}

/** The connection of one user. */
export interface Page {
  write(edit: Edit): Promise<unknown>;
  /** @param show Receives `undefined` while the list is not live. */
  watch(view: View, show: (list: readonly Edit[] | undefined) => void): void;
  close(): unknown;
}

export interface Site {
  /** The name of each user is its ID in capitals. */
  createTeam(team: string, users: string[]): Promise<void>;
  open(team: string, user: string): Promise<Page>;
}

export function createDecoraftSite(
  addresses: readonly string[],
  secret: string,
  options?: ConnectOptions,
): Site {
  return {
    async createTeam(team, users) {
      await using cluster = await connect(addresses, { ...options, secret });
      const { squads, teammates } = createAppClient(cluster);
      await Promise.all(users.map((user) => teammates.get(user).rename(user.toUpperCase())));
      await squads.get(team).setMembers(users);
    },
    async open(team, id) {
      const cluster = await connect(addresses, { ...options, token: await createToken({ secret, id }) });
      cluster.on('sessionExpired', ({ error }) => crash(error));
      const { chores, squads } = createAppClient(cluster);
      const { live } = squads.get(team);
      return {
        write: ({ key, stamp, text }) => chores.get(key).write(text, stamp),
        watch: (view, show) =>
          live[view]().subscribe(({ error, status, value }) =>
            error ? crash(error) : show(status === 'live' ? value : undefined),
          ),
        close: () => cluster.close(),
      };
    },
  };
}

export function createSqlSite(address: string): Site {
  const open = async (team: string, user: string) => {
    const socket = new WebSocket(`ws://${address}/${team}/${user}`);
    const received = new EventEmitter().setMaxListeners(0);
    socket.on('message', (message: Buffer) => {
      const { id = 'list', list } = JSON.parse(message.toString()) as { id?: string; list?: Edit[] };
      received.emit(id, list);
    });
    await once(socket, 'open');
    let lastId = 0;
    const call = (method: string, input: unknown) => {
      const id = String(++lastId);
      socket.send(JSON.stringify({ id, input, method }));
      return once(received, id);
    };
    const watch: Page['watch'] = (view, show) => {
      received.on('list', show);
      void call('watch', view);
    };
    return { call, watch, write: (edit: Edit) => call('write', edit), close: () => socket.close() };
  };
  const createTeam: Site['createTeam'] = async (team, users) => {
    const { call, close } = await open(team, 'backend');
    await call('create', users).finally(close);
  };
  return { createTeam, open };
}

/** A client would only log the error of a listener. */
function crash(error: Error): never {
  console.error(error);
  process.exit(1);
}
