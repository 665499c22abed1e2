import { ByteWriter } from 'decoraft/internal/base';
import {
  type Call,
  decodeResponse,
  encodeProposal,
  encodeQuery,
  getOpenedSession,
  GROUP_METHOD,
  groupServiceName,
  machineId,
  operationId,
  type Proposal,
  type Reply,
  type SessionId,
} from 'decoraft/internal/protocol';
import {
  type Channel,
  decodeValue,
  defaultLimits,
  encodeValue,
  methodId,
  serviceId,
  writeHello,
  writeRequest,
} from 'decoraft/internal/rpc';
import { once } from 'node:events';
import { WebSocket } from 'ws';
import type { Filter } from './profiles.machine.js';

export const GROUP = serviceId(groupServiceName('main'));

/** Sends the requests of a group without the manners of the client library. */
export class RawUser {
  readonly channel: Channel;

  constructor(channel: Channel) {
    this.channel = channel;
  }

  call(method: string, payload: Uint8Array): Promise<Uint8Array> {
    return this.channel.call(GROUP, methodId(method), payload);
  }

  /** Opens a stream and reads only its first item. */
  async open(method: string, payload: Uint8Array = new Uint8Array()): Promise<Uint8Array> {
    const first = await this.channel.stream(GROUP, methodId(method), payload)[Symbol.asyncIterator]().next();
    return first.value as Uint8Array;
  }

  async propose(proposal: Proposal): Promise<Reply> {
    return decodeResponse(await this.call(GROUP_METHOD.propose, encodeProposal(proposal))).replies[0]!;
  }

  async query(call: Call): Promise<Reply> {
    return decodeResponse(await this.call(GROUP_METHOD.query, toQuery([call]))).replies[0]!;
  }

  /** Requests a timeout of 49 days. */
  async openSession(): Promise<SessionId> {
    return getOpenedSession(
      await this.propose({ kind: 'open-session', timeoutMs: 0xffff_ffff }),
      decodeValue,
    );
  }
}

export function toCall(machine: string, method: string, ...args: unknown[]): Call {
  return { machine: machineId(machine), operation: operationId(method), args: encodeValue(args).slice() };
}

export function toQuery(calls: readonly Call[]): Uint8Array {
  return encodeQuery({ calls, cluster: 0, consistency: 'local', minIndex: 0 });
}

/** Returns a filter whose check takes 2^30 steps if each option of the union compares `items` again. */
export function createDeepFilter(innermost: object = { op: 'is', value: 'x' }): Filter {
  let filter = innermost as Filter;
  for (let level = 0; level < 30; level++) filter = { op: 'or', items: [filter] };
  return filter;
}

/** Opens a bare WebSocket and completes the hello exchange. */
export async function openSocket(address: string, token: string): Promise<WebSocket> {
  const socket = new WebSocket(`ws://${address}`).on('error', () => undefined);
  await once(socket, 'open');
  const hello = new ByteWriter();
  writeHello({ reserve: () => hello }, defaultLimits, { token });
  socket.send(hello.finish());
  await once(socket, 'message');
  return socket;
}

/** Returns one message with many one-way frames for Raft, which no user may send. */
export function createOneWayFlood(count: number, metadata?: Uint8Array): Uint8Array {
  const message = new ByteWriter();
  const target = { service: GROUP, method: methodId(GROUP_METHOD.step), payload: new Uint8Array() };
  const frame = {
    kind: 'send',
    requestId: 0,
    remainingMs: undefined,
    creditBytes: 0,
    metadata,
    ...target,
  } as const;
  for (let left = count; left > 0; left--) writeRequest({ reserve: () => message }, frame);
  return message.finish();
}
