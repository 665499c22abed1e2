import { connect } from 'decoraft/client';
import { entities, startNode } from 'decoraft/server';
import { createInterface } from 'node:readline/promises';
import { AgentClient } from './generated/agent.client.js';
import { Agent, Reader, Tools } from './generated/operations.js';

const node = await startNode({
  id: 'a',
  peers: { a: process.argv[2] ?? '127.0.0.1:2150' },
  dataDir: './data/agent',
  console: 'open',
  machines: { agents: entities(Agent), readers: entities(Reader) },
  services: { tools: new Tools() },
});
const cluster = await connect([node.address]);
const agent = AgentClient.entities(cluster, 'agents').get('ada');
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
