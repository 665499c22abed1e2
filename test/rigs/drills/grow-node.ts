/** A node of `grow.ts`. `GROUP` names the group with the entities; `startNode` reads the other variables. */
import { entities, startNode } from 'decoraft/server';
import { Account, Room } from '../../toolkit/state-machine/entities/generated/operations.js';

const group = process.env['GROUP']!;
const describe = () => ({ machines: { rooms: entities(Room), accounts: entities(Account) } });

await startNode(
  group === 'main' ? { ...describe(), placement: {} } : { machines: {}, groups: { [group]: describe } },
);
