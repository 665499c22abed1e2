import { connect } from 'decoraft/client';
import { createAppClient } from './generated/client.js';
import { peers } from './peers.js';

const cluster = await connect(Object.values(peers), { secret: process.env['DECORAFT_SECRET'] });
const app = createAppClient(cluster);
const greeting = app.store.get('greeting');

const changes = greeting.onSet();
await changes.ready;
const previous = await greeting.set(`hello at ${new Date().toISOString()}`);
console.log('previous:', previous);
console.log('current:', await greeting.read());
for await (const value of changes) {
  console.log('event:', value);
  break;
}

await cluster.close();
