/** Each run of the program lets earlier runs continue, starts a new one, and ends with `kill -9`. */
import { spawnSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Project } from '../releases/project.js';
import { freePeers } from '../support/node-process.js';

const FILE = 'trip.machine.ts';

const TRIP = `import { cmd, signal, StateMachine, Workflow, workflow } from 'decoraft';
export class Fares extends StateMachine {
  @cmd quote() { return 10; }
}
export class Trip extends Workflow {
  @workflow *run() {
    yield* this.receive(this.go);
    return 'first ' + (yield* this.call(Fares, 'fares').quote());
  }
  @signal go(): void {}
}`;

const createProgram = (address: string): string => `import { connect } from 'decoraft/client';
import { entities, startNode } from 'decoraft/server';
import { Fares, Trip } from './generated/operations.js';
import { TripClient } from './generated/trip.client.js';
const machines = { fares: new Fares(), trips: entities(Trip) };
const { raft } = await startNode({ id: 'a', peers: { a: '${address}' }, dataDir: 'data', machines });
const trips = TripClient.entities(await connect(['${address}']), 'trips');
const finish = (id) => trips.get(id).go().then(trips.get(id).result);
const [name, ...earlier] = process.argv.slice(2);
// Until the group has switched to this build.
for (let id; !id || !(await finish(id)).startsWith(name); ) await trips.get((id = crypto.randomUUID())).start();
await trips.get(name).start();
console.log('ended:', (await Promise.all(earlier.map(finish))).join());
await raft.takeSnapshot();
process.kill(process.pid, 'SIGKILL');`;

let project: Project;

beforeEach(async () => {
  project = new Project({ [FILE]: TRIP, 'node.ts': createProgram((await freePeers(['a']))['a']!) });
});

afterEach(() => project.remove());

async function deploy(name: string, ...earlier: readonly string[]): Promise<string> {
  await project.decoraft('release');
  const args = [await project.bundle('node.ts', name), name, ...earlier];
  const { stderr, stdout } = spawnSync(process.execPath, args, {
    cwd: project.root,
    encoding: 'utf8',
    timeout: 120_000,
  });
  return stdout + stderr;
}

it('a run ends on the code that it began with, and a build without that code does not start', async () => {
  expect(await deploy('first')).toContain('ended:');
  project.replace(FILE, 'yield* this.receive', 'yield* this.sleep(0); yield* this.receive');
  project.replace(FILE, 'first', 'second');
  expect(await deploy('second')).toContain('ended:');

  project.remove(
    `releases/trip/${readdirSync(project.path('releases/trip')).find((name) => name.endsWith('.ts'))}`,
  );
  project.replace(FILE, 'second', 'third');
  const refusal = /has runs that began with release 1, which this build lacks; run `npx decoraft (.+?)`/;
  const output = await deploy('third');
  expect(output).toMatch(refusal);
  await project.decoraft(refusal.exec(output)![1]!);
  expect(await deploy('third', 'first', 'second')).toContain('ended: first 10,second 10');
});

it('the generator refuses edits that earlier runs would misread', async () => {
  await project.decoraft('release');
  project.replace(FILE, 'return 10', 'return { cents: 10 }');
  project.replace(FILE, "'first ' + ", '');
  const output = await project.decoraft('generate', 1);
  for (const subject of ['Fares.quote', 'Trip.status'])
    expect(output).toContain(`awaited-result-changed  ${subject}`);
});
