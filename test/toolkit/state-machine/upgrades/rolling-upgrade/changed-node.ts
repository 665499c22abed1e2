import { type Changes, createMachines, createServices } from './builds.js';
import { runNode } from './node.js';

const changes = JSON.parse(process.argv[5] ?? '') as Changes;
await runNode(createMachines(changes), createServices(changes));
