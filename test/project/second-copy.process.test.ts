/** A workspace whose package `other` has its own copy of Decoraft, as pnpm may install it. */
import { execFile } from 'node:child_process';
import { cpSync } from 'node:fs';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { freePeers } from '../support/node-process.js';
import { Project } from './project.js';

const EXPORTS = ['', '/client', '/server', '/testing', '/generated/client', '/generated/server']
  .map((path) => `export * from 'decoraft${path}';`)
  .join('');

const MIXTURES = [
  'other.startNode({ ...options, machines: { lamp: new Lamp() } })',
  'other.startNode({ ...options, machines: { lamps: own.entities(Lamp) } })',
  'other.startNode({ ...options, services: { mailer: new Mailer() } })',
  'other.entities(Lamp)',
  'other.testMachine(new Lamp())',
  "other.defineOperations(Lamp, '')",
  "other.defineService(Mailer, '')",
  "new other.MachineClient(cluster, 'lamp')",
  "new other.ServiceClient(cluster.node(address), 'mailer')",
];

const PROGRAM = `
import * as other from './other/index.js';
import * as own from './own.js';

const Lamp = own.defineOperations(class Lamp extends own.StateMachine {}, '\\nmachine Lamp\\n');
class Mailer extends own.RpcService {}
const [address, spare] = process.argv.slice(2);
const options = { id: 'a', peers: { a: spare }, dataDir: ':memory:', machines: {} };
await own.startNode({ ...options, peers: { a: address }, machines: { lamp: new Lamp() } });
const cluster = await own.connect([address]);
for (const mix of [${MIXTURES.map((code) => `async () => ${code}`).join()}])
  console.log(await mix().then(() => 'accepted', (error) => error.message));
process.exit();
`;

it('names both copies of Decoraft wherever they meet', async () => {
  const project = new Project({ 'main.js': PROGRAM, 'own.js': EXPORTS, 'other/index.js': EXPORTS });
  onTestFinished(() => project.remove());
  for (const part of ['package.json', 'dist/bundled']) {
    const path = `node_modules/decoraft/${part}`;
    cpSync(project.path(path), project.path(`other/${path}`), { recursive: true });
  }
  const addresses = Object.values(await freePeers(['first', 'spare']));
  const { stdout } = await promisify(execFile)(process.execPath, [project.path('main.js'), ...addresses]);
  const refusal = /two copies.* from \S+\/packages\/decoraft, .* to \S+\/other\/node_modules\/decoraft; keep/;
  expect(stdout.trim().split('\n')).toEqual(MIXTURES.map(() => expect.stringMatching(refusal)));
});
