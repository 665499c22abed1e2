/** Makes each kind of call through each interface. All calls resolve with their first value, or reject with a code. */
import { type Cluster, connect } from 'decoraft/client';
import { PassThrough, type Readable } from 'node:stream';
import { createRequest, STREAM } from '../../features/http/support.js';
import { createAppClient } from './generated/client.js';

export const KINDS = ['a method', 'a returned stream', 'a sent stream', 'an event'] as const;
export type Kind = (typeof KINDS)[number];

export interface Call {
  readonly address: string;
  readonly kind: Kind;
  readonly id: string;
  readonly token: string;
  readonly signal?: AbortSignal;
  readonly timeoutMs?: number;
  /** The stream that a caller sends. */
  readonly source?: Readable;
}

/** They stay open until the end, so that only the end of a call releases what it holds. */
export const connections: Cluster[] = [];

async function readFirst<Item>(items: AsyncIterable<Item>): Promise<Item | undefined> {
  for await (const item of items) return item;
  return undefined;
}

async function callByClient({ address, id, kind, source, token, ...options }: Call): Promise<unknown> {
  const cluster = await connect([address], { token, logger: { log() {} } });
  connections.push(cluster);
  const { desk } = createAppClient(cluster, options);
  if (kind === 'a method') return desk.wait(id);
  if (kind === 'a sent stream') return desk.collect(id, source ?? new PassThrough({ objectMode: true }));
  return readFirst(kind === 'an event' ? desk.onNews(id) : desk.list(id));
}

async function callByHttp({ address, id, kind, signal, token }: Call): Promise<unknown> {
  const url = `http://${address}/api/desk`;
  const headers = { authorization: `Bearer ${token}`, ...(kind !== 'a method' && STREAM) };
  const request =
    kind === 'an event'
      ? createRequest(`${url}/onNews?id=${id}`, undefined, headers)
      : createRequest(`${url}/${kind === 'a method' ? 'wait' : 'list'}`, { id }, headers);
  const response = await fetch(request, signal && { signal });
  if (!response.ok) throw await response.json();
  if (kind === 'a method') return response.json();
  let text = '';
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    const [, name, data] = /^(?:event: (\w+)\n)?data: (.*)\n\n/m.exec((text += chunk)) ?? [];
    if (data === undefined) continue;
    if (name === 'problem') throw JSON.parse(data);
    return JSON.parse(data);
  }
  throw new Error('the stream has ended without a word');
}

export const INTERFACES = { 'the generated client': callByClient, HTTP: callByHttp };
export type Interface = keyof typeof INTERFACES;
