/** Each system has the `pids` of its servers. `open` connects one editor, and returns the function that closes it. */
import { HocuspocusProvider } from '@hocuspocus/provider';
import { connect } from 'decoraft/client';
import { createToken } from 'decoraft/server';
import { join } from 'node:path';
import { createAppClient } from '../../examples/editor/dist/generated/client.js';
import { Processes } from '../../examples/editor/dist/processes.js';
import { Provider } from '../../examples/editor/dist/provider.js';
import { freePeers } from '../../test/support/node-process.js';
import { startPostgres } from '../application/postgres.js';

const getPort = (address) => address.split(':')[1];

export async function startDecoraft(rig) {
  const addresses = Object.values(await freePeers('abc12'.split('')));
  const processes = new Processes(addresses.slice(0, 3), 'http://127.0.0.1');
  process.on('exit', () => processes.kill());
  await processes.startNodes(join(rig.directory, 'nodes'));
  await Promise.all(addresses.slice(3).map((address) => processes.startServer(address)));
  const { nodes, secret } = processes;
  const { documents } = createAppClient(await connect(nodes, { secret }));
  const open = async (name, user, ydoc) => {
    await documents.get(name).share(user, true);
    // Without TLS, like a page on this computer and like the other system.
    const cluster = await connect(
      nodes.map((address) => `ws://${address}`),
      { token: await createToken({ secret, id: user }) },
    );
    const owner = cluster.node(async () => `ws://${await createAppClient(cluster).directory.locate(name)}`);
    await new Provider(createAppClient(owner).rooms, name, ydoc).open();
    return () => cluster.close();
  };
  return { name: 'Decoraft', pids: [...processes.running.values()].map(({ pid }) => pid), open };
}

export async function startHocuspocus(rig) {
  const [redis, ...servers] = Object.values(await freePeers('r12'.split('')));
  const url = await startPostgres(rig, 1);
  rig.start(['redis-server', '--bind', '127.0.0.1', '--port', getPort(redis), '--save', '']);
  for (const address of servers) {
    rig.start([
      process.execPath,
      join(import.meta.dirname, 'hocuspocus.mjs'),
      getPort(address),
      getPort(redis),
      url,
    ]);
    await rig.until('Hocuspocus listens', () =>
      fetch(`http://${address}`).then(
        ({ ok }) => ok,
        () => false,
      ),
    );
  }
  let turn = 0;
  const open = async (name, _user, document) => {
    const { promise, resolve: onSynced } = Promise.withResolvers();
    const provider = new HocuspocusProvider({
      url: `ws://${servers[turn++ % 2]}`,
      name,
      document,
      awareness: null,
      onSynced,
    });
    await promise;
    return () => provider.destroy();
  };
  return { name: 'Hocuspocus', pids: rig.pids, open };
}
