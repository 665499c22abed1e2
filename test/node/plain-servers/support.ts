import type { ConnectOptions } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import type { Dialer } from 'decoraft/internal/rpc';
import { RpcServer } from 'decoraft/parts';
import { onTestFinished } from 'vitest';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { createAppClient } from './generated/client.js';
import { Rooms } from './generated/operations.js';

const ROLES: Record<string, string[]> = { backend: ['decoraft:admin'] };
export const auth = ({ token = '' }) => ({ id: token, roles: ROLES[token] ?? [] });

/** A server with `Rooms` in the network of a virtual cluster. A token is the ID of its user. */
export async function serveRooms(world: VirtualCluster, address: string, options = {}) {
  const { clock, network: listener } = world;
  const server = new RpcServer({
    address,
    auth,
    clock,
    listener,
    logger: noopLogger,
    variables: {},
    ...options,
  });
  const rooms = new Rooms();
  server.register('rooms', rooms);
  await server.listen();
  onTestFinished(() => world.during(server.close()));
  const countStreams = () =>
    [...server.statistics().streams.values()].reduce((sum, { open }) => sum + open, 0);
  return { rooms, server, countStreams };
}

export async function startRooms(options = {}) {
  const world = new VirtualCluster();
  onTestFinished(() => world.close());
  let pausedMs = 0;
  const { clock } = world;
  const readMs = clock.monotonicMs.bind(clock);
  /** Lets time pass while no code runs, as during a long computation. */
  const pause = (durationMs: number): void => {
    pausedMs += durationMs;
    clock.monotonicMs = () => readMs() + pausedMs;
  };
  const served = await serveRooms(world, 'rooms:1', options);
  const open = async (token: string, more: ConnectOptions = {}) => {
    const cluster = await world.connect({ token, ...more }, ['rooms:1']);
    return Object.assign(createAppClient(cluster).rooms, { connection: cluster });
  };
  return { ...served, world, open, pause };
}

/** A dialer whose process can be frozen: it then reads no message. */
export function createFreezer(network: Dialer) {
  let held: (() => void)[] | undefined;
  const transport: Dialer = {
    dial: (address, events, options) =>
      network.dial(
        address,
        {
          ...events,
          message: (message) => (held ? held.push(() => events.message(message)) : events.message(message)),
        },
        options,
      ),
  };
  const thaw = () => {
    const messages = held ?? [];
    held = undefined;
    for (const deliver of messages) deliver();
  };
  return { transport, freeze: () => void (held = []), thaw };
}

/** A dialer whose messages from the server need time by their size. */
export function createSlowLink({ clock, network }: VirtualCluster, bytesPerMs: number): Dialer {
  let freeMs = 0;
  return {
    dial(address, events, options) {
      const message = (bytes: Uint8Array): void => {
        const copy = bytes.slice();
        freeMs = Math.max(freeMs, clock.monotonicMs()) + bytes.length / bytesPerMs;
        clock.after(freeMs - clock.monotonicMs(), () => events.message(copy));
      };
      return network.dial(address, { ...events, message }, options);
    },
  };
}

export const getCode = (work: Promise<unknown>) =>
  work.then(
    () => 'ok',
    ({ code }: { code: string }) => code,
  );
