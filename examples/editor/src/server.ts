import { type Cluster, connect } from 'decoraft/client';
import { Member } from 'decoraft/membership';
import { startNode } from 'decoraft/server';
import { ShardRing } from 'decoraft/sharding';
import { Rooms } from './generated/operations.js';

const { DECORAFT_ADDRESSES = '', DECORAFT_SECRET: secret, PAGE_ORIGIN = '', PUBLIC_URL } = process.env;

/** A document is compacted above `maxRows`, and leaves a server that has been silent for `timeoutMs`. */
export async function startServer(
  cluster: Cluster,
  { maxRows = 100, timeoutMs = 3_000 } = {},
): Promise<void> {
  const ring = await ShardRing.open(cluster, { group: 'rooms', members: 'online' });
  const rooms = new Rooms(cluster, ring, maxRows);
  // A page may send a whole document. The simulation has no users, and so no quotas.
  const access = secret ? { origins: PAGE_ORIGIN.split(','), quotas: { argumentBytes: 1_100_000 } } : {};
  const server = await startNode({ machines: false, services: { rooms }, ...access });
  server.health?.set('', 'not-serving');
  const address = PUBLIC_URL ?? server.address;
  rooms.member = await Member.join(cluster, { id: address, address, groups: ['rooms'], timeoutMs });
  server.health?.set('', undefined);
}

if (import.meta.main) await startServer(await connect(DECORAFT_ADDRESSES.split(','), { secret }));
