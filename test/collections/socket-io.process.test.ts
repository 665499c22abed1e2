import { fileURLToPath } from 'node:url';
import { io } from 'socket.io-client';
import { expect, it, onTestFinished } from 'vitest';
import { freePeers } from '../support/node-process.js';
import { ProcessCluster } from '../support/process-cluster.js';

const program = [fileURLToPath(new URL('socket-io-server.mjs', import.meta.url))];

it(
  'rooms, acknowledgements and fetchSockets span three servers, and survive kill -9 of the leader',
  { tags: 'long' },
  async () => {
    const addresses = await freePeers();
    const ports = Object.fromEntries(
      Object.entries(addresses).map(([id, at]) => [id, Number(at.split(':')[1])]),
    );
    const cluster = await ProcessCluster.start({ program, more: ports });
    onTestFinished(() => cluster.close());
    const join = (id: string, room: string) => {
      const auth = { name: `${room} ${id}`, room };
      const socket = io(`ws://${addresses[id]}`, { auth, forceNew: true, reconnectionDelay: 50 });
      onTestFinished(() => void socket.close());
      const received: unknown[] = [];
      socket.on('said', (value) => received.push(value));
      socket.on('who', (reply: (name: string) => void) => reply(auth.name));
      const request = async (event: string) => ((await socket.emitWithAck(event)) as string[]).toSorted();
      return { id, name: auth.name, socket, received, request };
    };
    const red = ['a', 'b', 'c'].map((id) => join(id, 'red'));
    const blue = ['a', 'b', 'c'].map((id) => join(id, 'blue'));
    const expectMembers = async (members: typeof red): Promise<void> => {
      const names = members.map(({ name }) => name);
      for (const { request } of members) {
        await expect.poll(() => request('fetch')).toEqual(names);
        await expect.poll(() => request('ask')).toEqual(names);
      }
    };
    await expectMembers(red);
    await expectMembers(blue);

    const leader = await cluster.leader();
    const survivors = red.filter(({ id }) => id !== leader.id);
    const numbers = Array.from({ length: 600 }, (_, number) => number);
    const say = (from: number) =>
      numbers.slice(from, from + 200).map((n) => survivors[0]!.socket.emit('say', n));
    say(0);
    for (const { received } of red) await expect.poll(() => received.length).toBe(200);
    // The kill meets messages in flight, and the election meets new ones.
    say(200);
    await leader.kill('SIGKILL');
    say(400);
    await expectMembers(survivors);
    for (const { received } of survivors) expect(received).toEqual(numbers);
    expect(blue.flatMap(({ received }) => received)).toEqual([]);

    leader.start();
    await expectMembers(red);
  },
);
