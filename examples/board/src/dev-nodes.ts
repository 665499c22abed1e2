import { entities, type NodeOptions } from 'decoraft/server';
import { Board } from './generated/operations.js';
import { peers } from './peers.js';

/** The nodes that Vite runs in development. They keep their state in `data/`. */
export default Object.keys(peers).map((id): NodeOptions => ({
  id,
  peers,
  console: 'open',
  machines: { boards: entities(Board) },
}));
