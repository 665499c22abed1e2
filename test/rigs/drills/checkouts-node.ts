/** A node of `checkouts.ts`. Takes the URL of the payment server, then the arguments of a `NodeProcess`. */
import { entities, startNode } from 'decoraft/server';
import { Booking, Cashier, Venue } from '../swarm/bookings/generated/operations.js';

const [url = '', id = '', dataDir = '', peers = ''] = process.argv.slice(2);

const cashier = new Cashier(async (charge, signal) => {
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(charge), signal });
  await response.text();
  return response.status;
});

const node = await startNode({
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  machines: { bookings: entities(Booking), venues: entities(Venue) },
  services: { cashier },
  placement: {},
});

process.on('SIGUSR2', () => {
  const hashes = Array.from(node.groups.values(), ({ group, stateHash }) => `${group}=${stateHash}`);
  console.log('hashes', ...hashes.toSorted());
});
