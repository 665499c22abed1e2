/**
 * `decoraft dev` preloads this module into its program and the program's children. It connects each node that
 * starts there to `links.ts`. It imports no other code of Decoraft, of which the program has its own copy.
 */
import { subscribe } from 'node:diagnostics_channel';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import type { NodeMessage } from './links.js';

const path = new URL(import.meta.url).searchParams.get('socket')!;

subscribe('decoraft.dev', (published) => {
  const offerDrafts = published as (drafts: unknown) => void;
  const socket = connect(path).unref();
  const send = (message: NodeMessage): void => void socket.write(`${JSON.stringify(message)}\n`);
  send({ kind: 'started', entry: process.argv[1] ?? '' });
  // If `decoraft dev` has gone, `stop-with-parent.ts` ends this process.
  socket.on('error', () => undefined);
  const lines = createInterface(socket).on('error', () => undefined);
  lines.on('line', (line) => {
    try {
      offerDrafts(JSON.parse(line));
      send({ kind: 'accepted' });
    } catch (thrown) {
      send({ kind: 'refused', reason: thrown instanceof Error ? thrown.message : String(thrown) });
    }
  });
});
