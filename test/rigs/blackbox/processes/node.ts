/** Node process of the black-box test. */
import './generated/operations.js';
import { Journal } from './journal.machine.js';
import { JOURNAL } from './names.js';
import { runNode } from './run-node.js';

await runNode({ [JOURNAL]: new Journal() });
