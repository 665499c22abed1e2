/** A node and a Socket.IO server in one process. Arguments: those of `NodeProcess`, with ports by ID. */
import { Channels } from '@decoraft/collections';
import { createAdapter } from '@decoraft/collections/socket.io';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { Server } from 'socket.io';

const [id, dataDir, peersJson, portsJson] = process.argv.slice(2);
const peers = JSON.parse(peersJson);
await startNode({ id, dataDir, peers, machines: { sockets: new Channels() } });
const cluster = await connect(Object.values(peers), { connectTimeoutMs: 60_000 });
const adapter = createAdapter(cluster, 'sockets', { heartbeatTimeoutMs: 2_000 });
const io = new Server(JSON.parse(portsJson)[id], { adapter });

const fetchNames = async (room) => (await io.in(room).fetchSockets()).map(({ data }) => data.name);

io.on('connection', (socket) => {
  const { name, room } = socket.handshake.auth;
  socket.data.name = name;
  void socket.join(room);
  socket.on('say', (value) => io.to(room).emit('said', value));
  socket.on('ask', (reply) =>
    io
      .to(room)
      .timeout(1_000)
      .emitWithAck('who')
      .then(reply, () => reply([])),
  );
  socket.on('fetch', (reply) => fetchNames(room).then(reply, () => reply([])));
});
