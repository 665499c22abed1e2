/**
 * The compared systems, each with TLS and its defaults. `serve` runs in a process of its own, and returns its port.
 * `open` returns a client with `reflect` and `repeat`. `subscribe` opens one connection that receives all events.
 */
import { once } from 'node:events';
import { createSecureServer } from 'node:http2';
import { createServer } from 'node:https';
import { fileURLToPath } from 'node:url';
import { createFileRegistry, fromBinary } from '@bufbuild/protobuf';
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { createClient } from '@connectrpc/connect';
import { connectNodeAdapter, createConnectTransport } from '@connectrpc/connect-node';
import { credentials, loadPackageDefinition, Server, ServerCredentials } from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';
import { connect } from 'decoraft/client';
import { createToken, startNode } from 'decoraft/server';
import { pack, unpack } from 'msgpackr';
import { Server as SocketServer } from 'socket.io';
import { io } from 'socket.io-client';
import { WebSocket, WebSocketServer } from 'ws';
import { createAppClient } from './generated/client.js';
import { Echo } from './generated/operations.js';

const definition = loadSync(fileURLToPath(new URL('echo.proto', import.meta.url)));
const GrpcEcho = loadPackageDefinition(definition).Echo;
const file = fromBinary(FileDescriptorProtoSchema, definition.Note.fileDescriptorProtos[0]);
// Protobuf-ES only resolves qualified names.
for (const field of file.messageType.flatMap((message) => message.field))
  if (field.typeName) field.typeName = field.typeName.replace(/^\.?/, '.');
const ConnectEcho = createFileRegistry(file, () => undefined).getService('Echo');

async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server.address().port;
}

async function* repeatNote({ count, note: { author, body } }) {
  for (let id = 0; id < count; id++) yield { id, author, body };
}

const decoraft = {
  async serve({ secret }) {
    const echo = new Echo();
    const { address } = await startNode({
      machines: false,
      services: { echo },
      listen: '127.0.0.1:0',
      secret,
    });
    return { port: Number(address.split(':')[1]), publish: (note) => echo.onNote('lobby').notify(note) };
  },
  open: async ({ port, secret }) => createAppClient(await connect([`127.0.0.1:${port}`], { secret })).echo,
  async subscribe({ port, secret }, user, listener) {
    const token = await createToken({ secret, id: user });
    const cluster = await connect([`127.0.0.1:${port}`], { token });
    await createAppClient(cluster).echo.onNote('lobby', listener);
  },
};

const grpc = {
  async serve({ cert, key }) {
    const server = new Server();
    server.addService(GrpcEcho.service, {
      reflect: ({ request }, reply) => reply(null, request),
      async repeat(call) {
        const { count, note } = call.request;
        for (let id = 0; id < count; id++) if (!call.write({ ...note, id })) await once(call, 'drain');
        call.end();
      },
    });
    const pair = { private_key: Buffer.from(key), cert_chain: Buffer.from(cert) };
    const port = await new Promise((resolve) =>
      server.bindAsync('127.0.0.1:0', ServerCredentials.createSsl(null, [pair]), (_, bound) =>
        resolve(bound),
      ),
    );
    return { port };
  },
  open({ cert, port }) {
    const options = { 'grpc.ssl_target_name_override': 'localhost', 'grpc.enable_http_proxy': 0 };
    const client = new GrpcEcho(`127.0.0.1:${port}`, credentials.createSsl(Buffer.from(cert)), options);
    return {
      reflect: (note) =>
        new Promise((resolve, reject) =>
          client.reflect(note, (error, reply) => (error ? reject(error) : resolve(reply))),
        ),
      repeat: (note, count) => client.repeat({ note, count }),
    };
  },
};

const routes = (router) => router.service(ConnectEcho, { reflect: (note) => note, repeat: repeatNote });

const connectRpc = {
  async serve({ cert, key }) {
    return { port: await listen(createSecureServer({ cert, key }, connectNodeAdapter({ routes }))) };
  },
  open({ cert, port }) {
    const options = { baseUrl: `https://127.0.0.1:${port}`, httpVersion: '2', nodeOptions: { ca: cert } };
    // By default, Connect compresses large responses, which would only slow it down here.
    const client = createClient(ConnectEcho, createConnectTransport({ ...options, acceptCompression: [] }));
    return {
      reflect: (note) => client.reflect(note),
      repeat: (note, count) => client.repeat({ note, count }),
    };
  },
};

const ws = {
  async serve({ cert, key }) {
    const server = createServer({ cert, key });
    const { clients } = new WebSocketServer({ server });
    const publish = (note) => {
      const message = pack(note);
      for (const client of clients) client.send(message);
    };
    return { port: await listen(server), publish };
  },
  async subscribe({ cert, port }, _user, listener) {
    const socket = new WebSocket(`wss://127.0.0.1:${port}`, { ca: cert });
    await once(
      socket.on('message', (message) => listener(unpack(message))),
      'open',
    );
  },
};

const socketIo = {
  async serve({ cert, key }) {
    const server = createServer({ cert, key });
    const sockets = new SocketServer(server).on('connection', (socket) => socket.join('lobby'));
    return { port: await listen(server), publish: (note) => sockets.to('lobby').emit('note', note) };
  },
  async subscribe({ cert, port }, _user, listener) {
    const socket = io(`wss://127.0.0.1:${port}`, { ca: cert, forceNew: true, transports: ['websocket'] });
    await new Promise((resolve) => socket.on('note', listener).once('connect', resolve));
  },
};

export const SYSTEMS = {
  Decoraft: decoraft,
  'grpc-js': grpc,
  Connect: connectRpc,
  ws,
  'Socket.IO': socketIo,
};
