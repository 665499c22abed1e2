import type { Mutation } from '../mutation.js';

const SOURCE = 'packages/decoraft/src/toolkit/host';
const file = `${SOURCE}/health/node-health.ts`;
const test = 'test/toolkit/host/health/sick-nodes.slow.test.ts';

/** Nodes whose disks hang or are slow. */
export const HEALTH: readonly Mutation[] = [
  {
    name: 'a sick leader keeps leading',
    focus: 'sick',
    test,
    file,
    find: 'symptom !== undefined || hasDiverged()',
    replace: 'false',
  },
  {
    name: 'a sick disk is judged without its peers',
    test,
    file,
    find: '(Math.max(...fastest) + settings.tickMs)',
    replace: 'settings.tickMs',
  },
  {
    name: 'a sick node campaigns at once',
    test,
    file,
    find: 'raft.deferCampaigns(this.#avoidsLeadership);',
    replace: '',
  },
  { name: 'a sick node recovers without a write', test, file, find: 'this.#disk.maybeProbe();', replace: '' },
  {
    name: 'a sick node receives a transfer',
    test,
    file: `${SOURCE}/node/leadership.ts`,
    find: "readiness === 'sick'",
    replace: 'false',
  },
  {
    name: 'a sick node keeps its waiting reads',
    test,
    file: `${SOURCE}/services/query-service.ts`,
    find: ' && !this.#node.health.isLagging',
    replace: '',
  },
];
