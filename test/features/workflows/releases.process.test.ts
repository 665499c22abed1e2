/** Each run of the program lets earlier runs continue, starts a new one, and ends with `kill -9`. */
import { spawnSync } from 'node:child_process';
import { copyFileSync, readdirSync } from 'node:fs';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { Project } from '../../project/project.js';
import { freePeers } from '../../support/node-process.js';

const FILE = 'trip.machine.ts';

const TRIP = `import { cmd, qry, StateMachine } from 'decoraft'; import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
export class Fares extends StateMachine {
  @cmd quote() { return 10; }
  private charges = 0;
  @cmd charge(): number { return ++this.charges; }
  @qry count(_day: string): number { return this.charges; }
}
export class Fine extends Workflow {
  private stage = 0;
  @workflow *run(bug: string): Steps<number> {
    yield* this.call(Fares, 'fares').charge();
    while (bug === 'loop');
    if (bug === 'typo') JSON.parse('null').cents;
    return yield* this.asSystem.query(Fares, 'fares').count('today');
  }
}
export class Trip extends Workflow {
  @workflow *run() {
    yield* this.receive(this.go);
    return 'first ' + (yield* this.call(Fares, 'fares').quote());
  }
  @signal go(): void {}
}`;

const RELATIVES = `import { type Steps, Workflow, workflow } from 'decoraft/workflows';
export class Tree extends Workflow {
  static override readonly access = 'everybody';
  static override readonly roles = ['*'];
  @workflow *run(depth: number | null): Steps<number> {
    if (depth) yield* this.child(Tree, 'trees').run(depth - 1);
    return 1;
  }
}
export class Plan extends Workflow {
  @workflow *run(month: number | string): Steps<void> { yield* this.continueAsNew(month); }
}`;

const createProgram = (address: string): string => `import { connect } from 'decoraft/client';
import { entities, startNode } from 'decoraft/server';
import { FineClient } from './generated/fine.client.js';
import { Fares, Fine, Trip } from './generated/operations.js';
import { TripClient } from './generated/trip.client.js';
const machines = { fares: new Fares(), fines: entities(Fine), trips: entities(Trip) };
const peers = { a: '${address}' };
const { raft } = await startNode({ id: 'a', peers, dataDir: 'data', machines, insecure: true });
const cluster = await connect(['${address}']);
const trips = TripClient.entities(cluster, 'trips');
const finish = (id) => trips.get(id).go().then(trips.get(id).result);
const [name, ...earlier] = process.argv.slice(2);
// Until the group has switched to this build.
for (let id; !id || !(await finish(id)).startsWith(name); ) await trips.get((id = crypto.randomUUID())).start();
await trips.get(name).start();
console.log('ended:', (await Promise.all(earlier.map(finish))).join());
for (const bug of ['typo', 'loop']) {
  const fine = FineClient.entities(cluster, 'fines').get(bug);
  if (name === 'first') await fine.start(bug);
  let status;
  do {
    // The group may switch this workflow later than the other.
    if (status?.state === 'paused') await fine.manage('upgrade');
    for await (status of fine.live.status()) if (status.state !== 'running') break;
  } while (status.state === 'paused' && name === 'second');
  console.log(bug, status.state, status.reason ?? status.result);
}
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
    env: { ...process.env, NODE_ENV: 'production' },
    encoding: 'utf8',
    timeout: 120_000,
  });
  return stdout + stderr;
}

it(
  'a run ends on its own code unless upgraded, and a build without that code does not start',
  { tags: 'long' },
  async () => {
    expect(await deploy('first')).toMatch(/typo paused .*TypeError\nloop paused .*time limit/);
    project.replace(FILE, "while (bug === 'loop');", '');
    project.replace(FILE, "JSON.parse('null')", "JSON.parse('{}')");
    project.replace(FILE, 'private stage = 0;', "static override readonly dropped = ['stage']; phase = '';");
    project.replace(FILE, 'yield* this.receive', 'yield* this.sleep(0); yield* this.receive');
    project.replace(FILE, 'first', 'second');
    // Each of the two runs has charged once.
    expect(await deploy('second')).toContain('typo completed 2\nloop completed 2');

    project.remove(`releases/${readdirSync(project.path('releases')).find((name) => name.endsWith('.ts'))}`);
    project.replace(FILE, 'second', 'third');
    const refusal = /has runs that began with release 1, which this build lacks; run `npx decoraft (.+?)`/;
    const output = await deploy('third');
    expect(output).toMatch(refusal);
    await project.decoraft(refusal.exec(output)![1]!);
    expect(await deploy('third', 'first', 'second')).toContain('ended: first 10,second 10');
  },
);

it('the generator refuses edits that earlier runs would misread', async () => {
  const relatives = 'relatives.machine.ts';
  project.write({ [relatives]: RELATIVES });
  expect(await project.decoraft('release')).not.toContain('deferred-command-public');
  copyFileSync(project.path('decoraft.lock.json'), project.path('released.json'));
  project.replace(relatives, 'number | string', 'number | string, note?: string');
  expect(await project.decoraft('check --against released.json')).toContain('Plan.start');

  project.replace(relatives, 'number | string', 'number');
  project.replace(relatives, ' | null): Steps<number>', '): Steps<number | string>');
  project.replace(FILE, '_day: string): number', "_day: 'today'): number");
  project.replace(FILE, 'stage = 0', "stage = ''");
  project.replace(FILE, 'return 10', 'return { cents: 10 }');
  project.replace(FILE, "'first ' + ", '');
  const output = await project.decoraft('generate', 1);
  for (const subject of ['Fares.quote', 'Trip.status', 'Tree.status'])
    expect(output).toContain(`awaited-result-changed  ${subject}`);
  for (const subject of ['Fares.count', 'Tree.start', 'Plan.start'])
    expect(output).toContain(`deferred-command-changed  ${subject}`);
  expect(output).toMatch(/field-changed {2}Fine.stage[^]*Declare a new field for the new type/);
});
