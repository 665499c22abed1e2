import type { Mutation } from '../mutation.js';

/** Moves of placed groups: C26, C27, C45. */
export const PLACEMENT: readonly Mutation[] = [
  {
    name: 'the seat of a founder goes to a second disk',
    point: 'C45',
    focus: 'moves',
    file: 'packages/decoraft/src/features/placement/placement-table.machine.ts',
    find: ' && (seat.disk === 0 || seat.disk === disk);',
    replace: ';',
  },
  {
    name: 'a voter loses its vote before its successor has caught up',
    test: 'packages/decoraft/test/features/placement/member-change.test.ts',
    point: 'C26',
    focus: 'moves',
    file: 'packages/decoraft/src/features/placement/member-change.ts',
    find: "  if (!incoming && !isComplete) return { kind: 'wait' };\n",
    replace: '',
  },
  {
    name: 'a node deletes its replica as soon as the table omits it',
    point: 'C45',
    focus: 'moves',
    file: 'packages/decoraft/src/features/placement/node/replicas.ts',
    find: '      if (!nodes.includes(main.id) || this.#tasks.has(name)) continue;',
    replace: `      if (!nodes.includes(main.id))
        this.#options.groups.all.get(name)?.emit('removed', new DecoraftError('NotMember', '', { data: { isRetired: true } }));
      if (!nodes.includes(main.id) || this.#tasks.has(name)) continue;`,
  },
  {
    name: 'the planner never replaces a dead node',
    test: 'packages/decoraft/test/features/placement/planner.test.ts',
    point: 'C26',
    focus: 'moves',
    file: 'packages/decoraft/src/features/placement/planner.ts',
    find: "    const dead = hosts.find(({ state }) => state === 'dead');\n",
    replace: '    const dead = undefined;\n',
  },
  {
    name: 'a restarted node only resumes the replicas that the table lists',
    test: 'test/features/placement/placement.test.ts',
    title: 'are deleted after a restart, if the node stopped between their departure and their deletion',
    point: 'C27',
    file: 'packages/decoraft/src/features/placement/node/replicas.ts',
    find: '    const names = await this.#options.store.list();\n',
    replace: '    const names: string[] = [];\n',
  },
  {
    name: 'a relay never chooses another member',
    test: 'test/features/placement/placement.test.ts',
    title: 'are relayed to another member',
    point: 'C26',
    file: 'packages/decoraft/src/toolkit/host/services/group-relay.ts',
    find: '    if (this.#address !== address) return;\n',
    replace: '    if (this.#address) return;\n',
  },
];
