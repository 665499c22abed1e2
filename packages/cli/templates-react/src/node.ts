/** One node in production. Reads `DECORAFT_ID`, `DECORAFT_PEERS` and `DECORAFT_SECRET`. */
import { entities, startNode } from 'decoraft/server';
import { Todos } from './generated/operations.js';

await startNode({
  origins: process.env['PAGE_ORIGIN']?.split(',') ?? [],
  machines: { todos: entities(Todos) },
});
