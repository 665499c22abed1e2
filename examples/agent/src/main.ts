import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { createInterface } from 'node:readline/promises';
import { createAppClient } from './generated/client.js';
import { machines, services } from './generated/server.js';

const node = await startNode({
  id: 'a',
  peers: { a: process.argv[2] ?? '127.0.0.1:2150' },
  dataDir: './data/agent',
  console: 'open',
  machines,
  services,
});
const cluster = await connect([node.address]);
const agent = createAppClient(cluster).agents.get('ada');
// After a restart, this finds the existing run.
await agent.start('refunds');
console.log(`The agent is running. Follow it at http://${node.address}/console, and stop with Ctrl+C.`);

const terminal = createInterface({ input: process.stdin, output: process.stdout, terminal: false });
for await (const { draft, notes } of agent.live.progress()) {
  console.log('Notes:', notes);
  if (!draft) continue;
  const response = await terminal.question(`Publish "${draft.text}"? (y/n) `);
  await agent.decide(draft.id, response === 'y').catch((error: Error) => console.log(error.message));
}
