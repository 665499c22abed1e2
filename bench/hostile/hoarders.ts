/** The ways in which a user can make a node hold bytes, and a node on loopback against which to measure them. */
import { connect } from 'decoraft/client';
import { ByteWriter, noopLogger } from 'decoraft/internal/base';
import { type Call, encodeWatchRequest, GROUP_METHOD } from 'decoraft/internal/protocol';
import {
  callFunction,
  type Dialer,
  encodeValue,
  methodId,
  openChannel,
  serviceId,
  webSocketDialer,
  writeRequest,
} from 'decoraft/internal/rpc';
import { createSecret, createToken } from 'decoraft/server';
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect as connectSocket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePeers } from '../../test/support/node-process.js';
import { GROUP, openSocket, RawUser, toCall, toQuery } from '../../test/toolkit/rpc/security/raw-user.js';
import { getProgramPath, TYPESCRIPT_FLAGS } from '../support/processes.js';
import { ProfilesClient } from './generated/profiles.client.js';

const LARGE_BYTES = 1_000_000;
/** This many large values fill the quota `keptBytes`. */
const LARGE_COUNT = 16;
const LARGE = new Uint8Array(LARGE_BYTES);
/** The users may share one core with the node, and each of them looks as light as any other until its first call. */
const HONEST_TIMEOUT_MS = 60_000;
const TEXT = 'x'.repeat(60_000);

export interface Memory {
  /** The heap and the buffers after a collection. */
  readonly heldMiB: number;
  /** The node's own total of all users. */
  readonly countedMiB: number;
  readonly peakRssMiB: number;
}

interface Hoarder {
  readonly address: string;
  readonly token: string;
  /** Counts from 0. */
  readonly index: number;
  /** For the ways that need many; the quota allows 64. */
  readonly connections: number;
  /** Registers a function that closes a connection after the measurement. */
  readonly defer: (close: () => void) => void;
}

const listIndexes = (length: number): number[] => Array.from({ length }, (_, at) => at);

/** Resolves when the latest connection of any user has sent its bytes. */
let lastAttempt: Promise<unknown> = Promise.resolve();

/** Opens connections in turn with the other users, so that this is not a flood of handshakes. The node may refuse any. */
async function repeat(count: number, attempt: () => Promise<unknown>): Promise<void> {
  for (let left = count; left > 0; left--) {
    lastAttempt = lastAttempt.then(attempt).catch(() => undefined);
    await lastAttempt;
  }
}

async function dial({ address, defer, token }: Hoarder, transport = webSocketDialer()): Promise<RawUser> {
  const channel = await openChannel(address, { token, transport });
  defer(() => channel.close());
  return new RawUser(channel);
}

/** Returns a transport that loses all bytes after the first megabyte. */
function createStallingDialer(): Dialer {
  return {
    async dial(...args) {
      const connection = await webSocketDialer().dial(...args);
      const send = connection.send.bind(connection);
      let leftBytes = LARGE_BYTES;
      connection.send = (message) => {
        leftBytes -= message.length;
        if (leftBytes > 0) send(message);
      };
      return connection;
    },
  };
}

/** Sends commands that acknowledge nothing. */
async function runCommands(hoarder: Hoarder, call: Call, subscription?: Call): Promise<void> {
  const user = await dial(hoarder);
  const session = await user.openSession();
  const first = { session, sequence: 1, acknowledged: 0 };
  if (subscription) await user.propose({ kind: 'subscribe', origin: first, ...subscription });
  const origin = { ...first, sequence: subscription ? 2 : 1 };
  await user.propose({ kind: 'command', origin, calls: Array<Call>(LARGE_COUNT).fill(call) });
}

/** Each resolves when its user has sent everything. It may reject if the node has refused or closed the user. */
export const WAYS: Readonly<Record<string, (hoarder: Hoarder) => Promise<unknown>>> = {
  'idle connections': (hoarder) => repeat(hoarder.connections, () => dial(hoarder)),
  'incomplete frames': ({ address, connections, defer, token }) =>
    repeat(connections, async () => {
      const socket = await openSocket(address, token);
      defer(() => socket.terminate());
      await new Promise((resolve) => socket.send(LARGE, { fin: false }, resolve));
    }),
  'incomplete requests': (hoarder) =>
    repeat(hoarder.connections, async () => {
      const user = await dial(hoarder, createStallingDialer());
      user.call(GROUP_METHOD.query, LARGE).catch(() => undefined);
    }),
  'HTTP bodies': ({ address, connections, defer, token }) =>
    repeat(connections, async () => {
      const socket = connectSocket(Number(address.split(':')[1]), '127.0.0.1').on('error', () => undefined);
      defer(() => socket.destroy());
      const head = `POST /api/profiles/update HTTP/1.1\r\nhost: a\r\nauthorization: Bearer ${token}`;
      socket.write(`${head}\r\nexpect: 100-continue\r\ncontent-length: 65000\r\n\r\n`);
      await Promise.race([once(socket, 'data'), once(socket, 'close')]);
      socket.write(TEXT);
    }),
  async 'unread replies'({ address, defer, token }) {
    const socket = await openSocket(address, token);
    defer(() => socket.terminate());
    socket.pause();
    const message = new ByteWriter();
    const target = { service: serviceId('slow'), method: methodId('print') };
    const payload = encodeValue([LARGE_COUNT * LARGE_BYTES]);
    const frame = {
      kind: 'call',
      requestId: 1,
      creditBytes: 0,
      metadata: undefined,
      remainingMs: undefined,
    } as const;
    writeRequest({ reserve: () => message }, { ...frame, ...target, payload });
    socket.send(message.finish());
  },
  async 'live results'(hoarder) {
    const user = await dial(hoarder);
    const live = user.channel.stream(GROUP, methodId(GROUP_METHOD.live), new Uint8Array());
    const items = live[Symbol.asyncIterator]();
    const stream = (await items.next()).value as Uint8Array;
    const added = listIndexes(LARGE_COUNT);
    // Equal calls would share their results.
    const calls = added.map((at) =>
      toCall('profiles', 'download', LARGE_BYTES - LARGE_COUNT * hoarder.index - at),
    );
    await user.call(
      GROUP_METHOD.watch,
      encodeWatchRequest({ stream, removed: [], added, query: toQuery(calls) }),
    );
    const readAll = async (): Promise<void> => {
      while (!(await items.next()).done);
    };
    readAll().catch(() => undefined);
  },
  /** Real clients, which reconnect after an eviction, and send their queries again. */
  async 'live results of clients'({ address, defer, index, token }) {
    const cluster = await connect([address], {
      token,
      connectTimeoutMs: HONEST_TIMEOUT_MS,
      logger: noopLogger,
    });
    defer(() => void cluster.close().catch(() => undefined));
    const { live } = new ProfilesClient(cluster, 'profiles');
    for (const at of listIndexes(LARGE_COUNT))
      live.download(LARGE_BYTES - LARGE_COUNT * index - at).subscribe(() => undefined);
  },
  'unacknowledged replies': (hoarder) => runCommands(hoarder, toCall('profiles', 'take', LARGE_BYTES)),
  'unacknowledged events'(hoarder) {
    const topic = `topic-${hoarder.index}`;
    return runCommands(
      hoarder,
      toCall('profiles', 'post', topic, LARGE_BYTES),
      toCall('profiles', 'onPosted', topic),
    );
  },
  async 'calls that never end'(hoarder) {
    const { channel } = await dial(hoarder);
    for (let left = 250; left > 0; left--)
      callFunction(channel, 'slow', 'wait', [TEXT]).catch(() => undefined);
    await callFunction(channel, 'slow', 'print', [1]);
  },
};

/** A node in a process of its own. */
export class HoardedNode implements AsyncDisposable {
  readonly #secret = createSecret();
  readonly #address: string;
  readonly #directory: string;
  readonly #process: ChildProcess;
  readonly #exited: Promise<unknown>;
  #closers: (() => void)[] = [];

  private constructor(heapMiB: number, address: string, directory: string) {
    this.#address = address;
    this.#directory = directory;
    this.#process = fork(getProgramPath('hostile/hoard-node'), [directory, address], {
      env: {
        ...process.env,
        NODE_ENV: 'production',
        DECORAFT_INSECURE: 'false',
        DECORAFT_SECRET: this.#secret,
      },
      execArgv: [`--max-old-space-size=${heapMiB}`, '--expose-gc', ...TYPESCRIPT_FLAGS],
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    });
    this.#exited = once(this.#process, 'exit');
  }

  static async start(heapMiB: number): Promise<HoardedNode> {
    const { a: address = '' } = await freePeers(['a']);
    const node = new HoardedNode(heapMiB, address, await mkdtemp(join(tmpdir(), 'decoraft-hoard-')));
    await node.#receive();
    return node;
  }

  /** Lets all users hoard at once, and resolves when they have sent everything. */
  async hoard(way: string, { connections, users }: { connections: number; users: number }): Promise<void> {
    const defer = (close: () => void): void => void this.#closers.push(close);
    const hoardAs = async (index: number): Promise<unknown> => {
      const token = await createToken({ secret: this.#secret, id: `${way} ${index}` });
      return WAYS[way]!({ address: this.#address, token, index, connections, defer });
    };
    await Promise.allSettled(listIndexes(users).map(hoardAs));
  }

  /** Connects as another user, and runs a command and a query. Rejects unless both succeed. */
  async serveHonestUser(): Promise<void> {
    const token = await createToken({ secret: this.#secret, id: 'ada' });
    await using cluster = await connect([this.#address], { token, connectTimeoutMs: HONEST_TIMEOUT_MS });
    const profiles = new ProfilesClient(cluster, 'profiles', { timeoutMs: HONEST_TIMEOUT_MS });
    await profiles.update('ada', { name: 'Ada' });
    await profiles.download(10_000);
  }

  /** Rejects if the node has ended. */
  async measure(): Promise<Memory> {
    this.#process.send('measure', () => undefined);
    return (await this.#receive()) as Memory;
  }

  disconnectHoarders(): void {
    for (const close of this.#closers.splice(0)) close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#process.kill('SIGKILL');
    await this.#exited;
    this.disconnectHoarders();
    await rm(this.#directory, { recursive: true, force: true });
  }

  async #receive(): Promise<unknown> {
    const ended = this.#exited.then(() => Promise.reject(new Error('the node has ended')));
    const [message] = await Promise.race([once(this.#process, 'message'), ended]);
    return message;
  }
}
