import { connect } from 'decoraft/client';
import { KeyValueClient } from './generated/key-value.client.js';
import { peers } from './peers.js';

const cluster = await connect(Object.values(peers), { secret: process.env['DECORAFT_SECRET'] });
const store = new KeyValueClient(cluster, 'store');

const greetings = store.onSet('greeting');
await greetings.ready;
const previous = await store.set('greeting', `hello at ${new Date().toISOString()}`);
console.log('previous:', previous);
console.log('current:', await store.get('greeting'));
for await (const value of greetings) {
  console.log('event:', value);
  break;
}

await cluster.close();
