/** A node with a machine of the examples: `decoraft.mjs commands|entities OPTIONS_AS_JSON`. */
import { entities, startNode } from 'decoraft/server';
import { Counter } from '../../examples/counter/dist/generated/operations.js';
import { KeyValue } from '../../examples/key-value/dist/generated/operations.js';

const [section, options] = process.argv.slice(2);
const content =
  section === 'entities'
    ? { machines: { counter: entities(Counter) }, http: true }
    : { machines: { users: new KeyValue() } };
await startNode({ ...JSON.parse(options), ...content, insecure: true });
