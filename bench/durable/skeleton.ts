/**
 * The least that three Node processes must do for a durable command: `skeleton.ts LOG ADDRESS [FOLLOWER…]`.
 * A fixed leader joins the messages of one turn, from all connections, into a batch. All three write the batch
 * and apply it, and the leader replies when two have flushed it. No elections, sessions, checks or snapshots.
 * Its client is `RawClient`.
 */
import { once } from 'node:events';
import { fdatasync, fdatasyncSync, openSync, writeSync, writevSync } from 'node:fs';
import { createServer } from 'node:http';
import { Packr } from 'msgpackr';
import { WebSocket, WebSocketServer } from 'ws';
import { SOCKET_OPTIONS } from '../rpc/raw.js';
import { median } from '../support/quantiles.js';

type Request = readonly [id: number, method: string, args: readonly [key: string, value: string]];
type Batch = { readonly client: WebSocket; readonly message: Buffer }[];

const LOG_BYTES = 16 * 1024 * 1024;
const PAGE = Buffer.alloc(4_096);
const [path = '', address = '', ...followerAddresses] = process.argv.slice(2);
const packr = new Packr({ useRecords: false });
const entries = new Map<string, string>();

/** Opens a preallocated, circular log with group commit. `onDurable` receives the number of durable batches. */
function openLog(onDurable: (count: number) => void): (batch: Buffer) => void {
  const file = openSync(path, 'w');
  for (let size = 0; size < LOG_BYTES; size += PAGE.length) writeSync(file, PAGE);
  fdatasyncSync(file);
  const unwritten: Buffer[] = [];
  let [position, appended, durable] = [0, 0, 0];
  const flush = (count: number): void => {
    position = (position + writevSync(file, unwritten.splice(0), position)) % LOG_BYTES;
    fdatasync(file, (error) => {
      if (error) throw error;
      durable = count;
      if (appended > durable) flush(appended);
      onDurable(count);
    });
  };
  return (batch) => {
    unwritten.push(batch);
    if (appended++ === durable) flush(appended);
  };
}

function apply(requests: readonly Request[]): unknown[] {
  return requests.map(([id, , [key, value]]) => {
    const previous = entries.get(key);
    entries.set(key, value);
    return [id, previous];
  });
}

function follow(server: WebSocketServer): void {
  const append = openLog((count) => server.clients.forEach((leader) => leader.send(packr.pack(count))));
  server.on('connection', (leader) =>
    leader.on('message', (batch: Buffer) => {
      append(batch);
      packr.unpackMultiple(batch, apply);
    }),
  );
}

function lead(server: WebSocketServer, followers: readonly WebSocket[]): void {
  const next: Batch = [];
  const pending: Batch[] = [];
  const durable = [0, 0, 0];
  let applied = 0;
  const acknowledge = (node: number, count: number): void => {
    durable[node] = count;
    for (const committed = median(durable); applied < committed; applied++) {
      for (const { client, message } of pending.shift()!)
        client.send(packr.pack(apply(packr.unpack(message))));
    }
  };
  const append = openLog((count) => acknowledge(followers.length, count));
  const replicate = (): void => {
    const batch = Buffer.concat(next.map(({ message }) => message));
    pending.push(next.splice(0));
    for (const follower of followers) follower.send(batch);
    append(batch);
  };
  for (const [node, follower] of followers.entries()) {
    follower.on('message', (count: Buffer) => acknowledge(node, packr.unpack(count)));
  }
  server.on('connection', (client) =>
    client.on('message', (message: Buffer) => {
      if (next.push({ client, message }) === 1) setImmediate(replicate);
    }),
  );
}

const http = createServer((_, response) => response.end('ready'));
const sockets = followerAddresses.map((to) => new WebSocket(`ws://${to}`, SOCKET_OPTIONS));
await Promise.all(sockets.map((socket) => once(socket, 'open')));
if (sockets.length > 0) lead(new WebSocketServer({ server: http }), sockets);
else follow(new WebSocketServer({ server: http }));
const [host, port] = address.split(':');
http.listen(Number(port), host);
