/** A node with the machines of a section: `decoraft.mjs SECTION OPTIONS_AS_JSON`. */
import { entities, startNode } from 'decoraft/server';
import { Counter } from '../../examples/counter/dist/generated/operations.js';
import { KeyValue } from '../../examples/key-value/dist/generated/operations.js';

const [section, options] = process.argv.slice(2);
const SECTIONS = {
  commands: () => ({ machines: { users: new KeyValue() } }),
  roles: () => SECTIONS.commands(),
  entities: () => ({ machines: { counter: entities(Counter) }, http: true }),
  async workflows() {
    const { Booking, Till, Venue } = await import('../state/generated/operations.js');
    return {
      machines: { booking: entities(Booking), venues: entities(Venue) },
      services: { till: new Till() },
      http: true,
    };
  },
};
const content = await SECTIONS[section]();
const node = await startNode({ ...JSON.parse(options), ...content, insecure: true });
// For `hosts.ts`. A scrape of the metrics would wait for a silent peer.
if (section === 'roles') setInterval(() => console.log(node.raft.isLeader ? 'leader' : 'follower'), 25);
