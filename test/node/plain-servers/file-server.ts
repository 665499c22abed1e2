/** A plain server whose downloads alternate between the files in its arguments. */
import { startNode } from 'decoraft/server';
import { createReadStream } from 'node:fs';
import { Rooms } from './generated/operations.js';

const [listen = '', ...paths] = process.argv.slice(2);
const rooms = new Rooms();
let count = 0;
rooms.open = () => createReadStream(paths[count++ % paths.length]!);
await startNode({ machines: false, listen, services: { rooms }, logger: { log() {} } });
process.send!('ready');
