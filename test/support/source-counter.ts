import { Counter } from '../../examples/counter/src/generated/operations.js';
import { defineUncompiled } from './releases.js';

/** The counter of the example without its release. Nodes run this very class, so a test can replace its members. */
export class SourceCounter extends Counter {}
defineUncompiled(SourceCounter);

/** The options of a `VirtualCluster` whose groups have this counter. */
export const WITH_SOURCE_COUNTER = { machine: (): Counter => new SourceCounter() };
