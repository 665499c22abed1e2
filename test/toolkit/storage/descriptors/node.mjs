/** A node with entities, whose application leaks descriptors on request. */
import { entities, startNode } from 'decoraft/server';
import { Counter } from '../../../../examples/counter/dist/generated/operations.js';
import { free, leak } from './leak.mjs';

const [dataDir, address, secret] = process.argv.slice(2);
const machines = { counters: entities(Counter) };
const settings = { snapshotEntries: 10 };
const node = await startNode({ id: 'a', dataDir, peers: { a: address }, secret, machines, settings });
const actions = { free, leak, snapshot: () => node.raft.takeSnapshot().then(() => 'saved', String) };
const respond = async ([action, count]) => process.send([await actions[action](count)]);
process.on('message', (message) => void respond(message));
process.on('disconnect', () => process.exit());
process.send([]);
