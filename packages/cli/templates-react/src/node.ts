/** One node in production. Reads `DECORAFT_ID` and `DECORAFT_SECRET`. */
import { startNode } from 'decoraft/server';
import { Todos } from './generated/operations.js';
import { peers } from './peers.js';

await startNode({
  peers,
  origins: process.env['PAGE_ORIGIN']?.split(',') ?? [],
  machines: { todos: new Todos() },
});
