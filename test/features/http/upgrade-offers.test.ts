/** Java's standard client offers an upgrade to HTTP/2 with each request to an `http://` URL. */
import { noopLogger } from 'decoraft/internal/base';
import { createSecret, createToken, startNode } from 'decoraft/server';
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { freePeers } from '../../support/node-process.js';
import { Clerk } from './generated/operations.js';

const OFFER = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': 'AAMAAABk' };
const BODY = '{"name":"Bob"}';
const secret = createSecret();

async function start(server: 'node' | 'plain server') {
  const common = {
    http: true,
    secret,
    logger: noopLogger,
    handleSignals: false,
    services: { clerk: new Clerk() },
  };
  if (server === 'plain server') return startNode({ ...common, machines: false, listen: '127.0.0.1:0' });
  return startNode({ ...common, id: 'a', peers: await freePeers(['a']), dataDir: ':memory:', machines: {} });
}

it.each([
  ['node', 'http'],
  ['node', 'https'],
  ['plain server', 'http'],
  ['plain server', 'https'],
] as const)('a %s ignores the offer of HTTP/2 over %s', async (server, scheme) => {
  await using running = await start(server);
  const { Agent, request } = scheme === 'http' ? http : https;
  const agent = new Agent({ keepAlive: true, maxSockets: 1, rejectUnauthorized: false });
  onTestFinished(() => agent.destroy());
  const authorization = `Bearer ${await createToken({ secret, id: 'ada', roles: ['user', 'decoraft:admin'] })}`;
  const open = (method: string, path: string, headers = {}) =>
    request(`${scheme}://${running.address}${path}`, {
      agent,
      method,
      headers: { ...OFFER, authorization, 'content-type': 'application/json', ...headers },
    });
  const read = async (sent: http.ClientRequest) => {
    const [response] = await once(sent, 'response');
    return { status: response.statusCode, body: await text(response), isReused: sent.reusedSocket };
  };

  for (const path of ['/livez', '/metrics', '/api/openapi.json'])
    expect(await read(open('GET', path).end()), path).toMatchObject({ status: 200 });

  const greeted = { status: 200, body: '"ada greets Bob"', isReused: true };
  expect(await read(open('POST', '/api/clerk/greet').end(BODY))).toEqual(greeted);

  // This body has chunks, and follows its head in a later packet.
  const late = open('POST', '/api/clerk/greet', { expect: '100-continue' });
  late.once('continue', () => late.end(BODY));
  expect(await read(late)).toEqual(greeted);
});
