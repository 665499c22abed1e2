import { noopLogger } from 'decoraft/internal/base';
import { createSecret, createToken, startNode } from 'decoraft/server';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { Worker } from 'node:worker_threads';
import { expect, it, onTestFinished } from 'vitest';
import { Clerk } from './generated/operations.js';

/** A client on the server's own thread could not answer before the server has seen its write finish. */
const CLIENT = `
  const { Agent, request } = require('node:https');
  const { url, headers } = require('node:worker_threads').workerData;
  const agent = new Agent({ keepAlive: true, maxSockets: 1, rejectUnauthorized: false });
  const send = (left) => request(url, { agent, headers, method: 'POST' }, (response) => {
    console.log(response.statusCode);
    response.resume().on('end', () => (left > 1 ? send(left - 1) : agent.destroy()));
  }).end('{"name":"Bob"}');
  send(100);
`;

it('requests that follow each other on one TLS connection do not count as pipelined', async () => {
  const secret = createSecret();
  await using server = await startNode({
    machines: false,
    listen: '127.0.0.1:0',
    http: true,
    secret,
    logger: noopLogger,
    handleSignals: false,
    services: { clerk: new Clerk() },
  });
  const authorization = `Bearer ${await createToken({ secret, id: 'ada', roles: ['user', 'decoraft:admin'] })}`;
  const headers = { authorization, 'content-type': 'application/json' };
  const workerData = { url: `https://${server.address}/api/clerk/greet`, headers };
  // Each turn of a busy server's event loop is long enough for the client to answer.
  let busy = setImmediate(function work() {
    for (const endMs = performance.now() + 1; performance.now() < endMs;);
    busy = setImmediate(work);
  });
  onTestFinished(() => clearImmediate(busy));
  const client = new Worker(CLIENT, { eval: true, execArgv: [], stdout: true, workerData });
  const [statuses] = await Promise.all([text(client.stdout), once(client, 'exit')]);
  expect(new Set(statuses.trim().split('\n'))).toEqual(new Set(['200']));
});
