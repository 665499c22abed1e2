import type { Mutation } from '../mutation.js';

/** False alarms of the simulator. Each mutation removes the fix of one that a seed once raised. */
export const SIMULATOR: readonly Mutation[] = [
  {
    name: 'the simulator flips a bit in the latest write to the log',
    test: 'packages/decoraft/test/testing/false-alarms.test.ts',
    title: 'spares the latest write to the log',
    file: 'packages/decoraft/src/testing/node-disk.ts',
    find: 'Math.min(inUse, this.#disk.latestWrite(path))',
    replace: 'inUse',
  },
  {
    name: 'the simulator restores a bit of a deleted file',
    test: 'packages/decoraft/test/testing/false-alarms.test.ts',
    title: 'is not restored in a file that was deleted',
    file: 'packages/decoraft/src/testing/node-disk.ts',
    find: 'this.#disk.paths.includes(path) && this.#disk.content(path)[byte] === value',
    replace: 'true',
  },
  {
    name: 'the simulator never restores a bit that is read late',
    test: 'packages/decoraft/test/testing/false-alarms.test.ts',
    title: 'is restored when a node reads it after the end of the fault',
    file: 'packages/decoraft/src/testing/cluster.ts',
    find: "    if (code === 'Corrupted') node.disk.noticed();\n",
    replace: '',
  },
  {
    name: 'the simulator ignores the packets on a healed slow link',
    test: 'packages/decoraft/test/testing/false-alarms.test.ts',
    title: 'waits for the packets that a slow link has delayed',
    file: 'packages/decoraft/src/testing/progress.ts',
    find: ', world.network.links.lastSlowArrivalMs)',
    replace: ')',
  },
  {
    name: 'the simulator restarts a leader while a dial hangs',
    test: 'packages/decoraft/test/testing/false-alarms.test.ts',
    title: 'a rolling restart waits for a dial',
    file: 'packages/decoraft/src/testing/maintenance.ts',
    find: '    await until(() => !world.network.hasLostDial);\n',
    replace: '',
  },
  {
    name: 'the simulator blames a new node for its full disk',
    test: 'packages/decoraft/test/testing/false-alarms.test.ts',
    title: 'a new node may stop because its disk is full',
    file: 'packages/decoraft/src/testing/cluster.ts',
    find: "phase === 'starting' && node.disk.isFull",
    replace: 'false',
  },
  {
    name: 'the simulator shortens the limits of clients with the election timeout',
    test: 'packages/decoraft/test/testing/false-alarms.test.ts',
    title: 'lets a client time out on two dead hosts in turn',
    file: 'packages/decoraft/src/testing/progress.ts',
    find: 'MIN_LIMIT_MS[step] ?? 0',
    replace: '0',
  },
  {
    name: 'the simulator expects progress of a client whose only node is stopped',
    test: 'packages/decoraft/test/testing/false-alarms.test.ts',
    title: 'expects no command of a client whose only node is stopped',
    file: 'packages/decoraft/src/testing/progress.ts',
    find: 'cluster.nodes.filter((node) => !cluster.isHeldDown(node))',
    replace: 'cluster.nodes',
  },
];
