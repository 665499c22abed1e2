import { defineOperations } from 'decoraft/internal/state-machine';
import { Counter } from '../../examples/counter/src/counter.machine.js';
import { TABLE } from '../../examples/counter/src/generated/counter.table.js';

/** The counter of the example without its release. Nodes run this very class, so a test can replace its members. */
export class SourceCounter extends Counter {}

defineOperations(SourceCounter, TABLE);

/** The options of a `VirtualCluster` whose groups have this counter. */
export const WITH_SOURCE_COUNTER = { machine: (): Counter => new SourceCounter() };
