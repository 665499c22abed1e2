import { connect, webSocketDialer } from 'decoraft/client';
import { MachineClient } from 'decoraft/generated/client';
import { randomUUID } from 'node:crypto';
import { Agent, request } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { WebSocket } from 'ws';

export const PASSWORD = 'correct horse battery';
export const PAGE = { limit: 50 };

/** Calls methods by name, because the generated clients only exist in the temporary project. */
class Entity extends MachineClient {
  run(name, ...args) {
    return this.command(name, args);
  }

  read(name, ...args) {
    return this.query(name, args, 'session');
  }

  watch(name, ...args) {
    return this.liveQueries({ [name]: 'session' })[name](...args);
  }
}

/** A browser with an address and a cookie of its own, which uses one server of the starter. */
export class Caller {
  cookie = '';
  #port;
  #localAddress;
  #agent;
  #cluster;

  /** @param network The second byte of its loopback address. */
  constructor(ports, network, number) {
    this.#port = ports[number % ports.length];
    this.#localAddress = `127.${network}.${Math.floor(number / 250)}.${1 + (number % 250)}`;
    this.#agent = new Agent({ keepAlive: true, localAddress: this.#localAddress });
    this.email = `${network}-${number}@example.org`;
  }

  /** Returns the body. Rejects unless the status is 200, with that status as `code`. */
  async send(path, body, cookie = this.cookie) {
    const headers = {
      cookie,
      origin: `http://localhost:${this.#port}`,
      'accept-encoding': 'gzip',
      'content-type': 'application/json',
    };
    const method = body ? 'POST' : 'GET';
    const response = await new Promise((resolve, reject) => {
      request({ host: '127.0.0.1', port: this.#port, path, method, headers, agent: this.#agent }, resolve)
        .on('error', reject)
        .end(body && JSON.stringify(body));
    });
    const bytes = await buffer(response);
    const { statusCode: code } = response;
    if (code !== 200) throw Object.assign(new Error(`${path}: ${code} ${bytes.toString()}`), { code });
    this.cookie = response.headers['set-cookie']?.[0].split(';')[0] ?? this.cookie;
    return bytes;
  }

  async auth(route, body) {
    return JSON.parse(await this.send(`/api/auth/${route}`, body));
  }

  /** Signs up, creates a team, and connects. */
  async join() {
    this.id = (
      await this.auth('sign-up/email', { email: this.email, name: 'User', password: PASSWORD })
    ).user.id;
    this.teamId = (await this.auth('organization/create', { name: 'Team', slug: randomUUID() })).id;
    await this.connect(async () => String(await this.send('/api/token', {})));
  }

  /** Without a token function, connects as a visitor. */
  async connect(token) {
    const localAddress = this.#localAddress;
    class BoundWebSocket extends WebSocket {
      constructor(url, protocols, options) {
        super(url, protocols, { ...options, createConnection: undefined, localAddress });
      }
    }
    const transport = webSocketDialer({ WebSocket: BoundWebSocket });
    const options = { transport, connectTimeoutMs: 60_000, logger: { log() {} }, ...(token && { token }) };
    this.#cluster = await connect([`ws://127.0.0.1:${this.#port}/db`], options);
  }

  get(machine, key) {
    return Entity.entities(this.#cluster, machine).get(key);
  }

  async close() {
    this.#agent.destroy();
    await this.#cluster?.close();
  }
}
