/** Node process of `npm run drill -- jobs`. */
import { CronJobs, Locks, Queues } from '@decoraft/collections';
import { runNode } from '../blackbox/processes/run-node.js';

await runNode({ queues: new Queues(), cron: new CronJobs(), locks: new Locks() });
