/** A node, or a plain server if its ID starts with `plain`. The method `rooms.wait` sleeps, then runs a command. */
import { Counter } from '@decoraft/collections';
import { CounterClient } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { setTimeout as sleep } from 'node:timers/promises';
import { Rooms } from './plain-servers/generated/operations.js';

const [id = '', dataDir = '', addressesText = '', more = ''] = process.argv.slice(2);
const addresses = JSON.parse(addressesText) as Record<string, string>;
const { methodMs } = JSON.parse(more) as { methodMs: number };
const peers = Object.fromEntries(Object.entries(addresses).filter(([name]) => !name.startsWith('plain')));

const rooms = new Rooms();
rooms.work = async () => {
  console.log('method began');
  await sleep(methodMs);
  await new CounterClient(await connecting, 'calls').increment(1);
  console.log('method ended');
};
const common = { http: true, services: { rooms } };
const starting = id.startsWith('plain')
  ? startNode({ ...common, machines: false, listen: addresses[id]! })
  : startNode({ ...common, id, dataDir, peers, machines: { calls: new Counter() } });
const connecting = starting.then(() => connect(Object.values(peers), { connectTimeoutMs: 60_000 }));
await connecting;
