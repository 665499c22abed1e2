import { ReplicatedMap } from '@decoraft/collections';
import { Counter } from '../../../../examples/counter/src/generated/operations.js';

export const machines = { counter: new Counter(), map: new ReplicatedMap() };
