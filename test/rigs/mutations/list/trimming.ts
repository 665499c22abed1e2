import type { Mutation } from '../mutation.js';

const TOOLKIT = 'packages/decoraft/src/toolkit';
const TEST = 'test/toolkit/state-machine/trimming/trimming.test.ts';

/** The removal of undeclared properties from results and events. */
export const TRIMMING: readonly Mutation[] = [
  {
    name: 'trimming: the value of an index keeps its undeclared properties',
    test: TEST,
    title: 'trimmed values of an index',
    file: `${TOOLKIT}/state-machine/store/indexes/open-index.ts`,
    find: 'this.#trim(entry).item',
    replace: 'entry.item',
  },
  {
    name: 'trimming: an event is selected by undeclared properties',
    test: TEST,
    title: 'from a named subscription',
    file: `${TOOLKIT}/state-machine/events/bind-events.ts`,
    find: 'trimEventParameters(machine, event, parameters)',
    replace: 'parameters',
  },
  {
    name: 'trimming: a parent receives the whole result of its child',
    test: TEST,
    title: 'a workflow receives',
    file: 'packages/decoraft/src/features/workflows/engine/run.ts',
    find: 'trimCommandOutput(machine, schema, status)',
    replace: 'status',
  },
  {
    name: 'trimming: a release with older rules trims too',
    test: 'test/semantics/rules/rules.slow.test.ts',
    title: '2-untrimmed',
    file: `${TOOLKIT}/state-machine/machines/trim-output.ts`,
    find: 'getRules(instance) >= 3',
    replace: 'getRules(instance) >= 2',
  },
];
