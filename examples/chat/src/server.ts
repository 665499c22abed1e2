/**
 * One server: a node of the cluster, and a web server for the page. Reads `DECORAFT_SECRET`.
 * `node dist/server.js ID DATA_DIR PEERS_AS_JSON {"pagePorts":{"a":8080,…},"directory":…}`
 */
import { fileURLToPath } from 'node:url';
import { entities, startNode } from 'decoraft/server';
import { ChatRoom } from './generated/operations.js';
import { startPageServer } from './page-server.js';

interface More {
  /** Port of the web server of each node. */
  readonly pagePorts: Readonly<Record<string, number>>;
  /** Directory of the bundled page; `dist/page` by default. */
  readonly directory?: string;
}

const [id = '', dataDir = '', peersText = '{}', moreText = '{}'] = process.argv.slice(2);
const peers = JSON.parse(peersText) as Record<string, string>;
const { directory = fileURLToPath(new URL('page', import.meta.url)), pagePorts } = JSON.parse(
  moreText,
) as More;

const node = await startNode({
  id,
  dataDir,
  peers,
  machines: { rooms: entities(ChatRoom) },
  // The page of any server may connect to all of them.
  origins: Object.values(pagePorts).flatMap((port) => [
    `http://127.0.0.1:${port}`,
    `http://localhost:${port}`,
  ]),
});
node.raft.on('roleChanged', ({ role }) => console.log(`${id} is ${role} in term ${node.raft.term}`));
const pages = await startPageServer({
  port: pagePorts[id] ?? 0,
  directory,
  addresses: Object.values(peers),
});
console.log(`${id} listens on ${node.address}`);

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => {
    pages.close();
    pages.closeAllConnections();
    void node.close();
  });
}
