/** One node of the scheduler: `tsx src/node.ts ID [DATA_DIRECTORY]`. */
import { durableStorage, Membership, RaftService, RpcServer } from 'decoraft/parts';
import { peers } from './config.js';
import { History, Jobs, Status } from './generated/operations.js';

const [id = '', dataDirectory = `data/${id}`] = process.argv.slice(2);
const address = peers[id];
if (!address) throw new Error(`unknown node '${id}'; pass one of ${Object.keys(peers).join(', ')}`);

// One port serves everything below, to clients and to the other nodes.
const server = new RpcServer({ address });

// Both machines share one replicated log.
const raft = new RaftService({ server, id, storage: durableStorage(dataDirectory) });
raft.register(Jobs.singleton, new Jobs());
raft.register(History.singleton, new History());

// Adds a machine that lists the workers, and a service that receives their heartbeats.
const membership = Membership.attach(server, raft);

server.register(Status.service, new Status(raft));

raft.on('roleChanged', ({ role }) => console.log(`${id} is ${role}`));
await server.listen();
await raft.bootstrap(peers);

process.once('SIGINT', () => void stop());
process.once('SIGTERM', () => void stop());

/** A leader first hands its role to another node, so that clients need not wait for an election. */
async function stop(): Promise<void> {
  await membership.close();
  await raft.close();
  await server.close();
}
