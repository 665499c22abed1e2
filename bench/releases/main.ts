/** Measures the switch to a release that changes only code, with 2,000 and with 200,000 entities on one node. */
import { execFileSync } from 'node:child_process';
import { Project } from '../../test/releases/project.js';
import { rounded } from '../support/rounded.js';

const ROUNDS = 5;
const COUNTS = [2_000, 200_000];

/** Only the new code has the second command, so its first call waits for the switch. */
const createSource = (release: number): string => `import { cmd, StateMachine } from 'decoraft';
export class Meter extends StateMachine {
  private total = 0;
  @cmd add(): void { this.total += ${release}; }
  @cmd probe${release}(): void {}
}`;

/** Fills the cache with changed entities before each switch. */
const PROGRAM = `import { connect } from 'decoraft/client';
import { entities, startNode } from 'decoraft/server';
import { MeterClient } from './generated/meter.client.js';
import { Meter } from './generated/operations.js';
const [count, release] = process.argv.slice(2).map(Number);
const peers = { a: '127.0.0.1:24311' };
const node = await startNode({ id: 'a', peers, dataDir: 'data' + count, insecure: true, machines: { meters: entities(Meter) } });
const cluster = await connect([peers.a]);
const meters = MeterClient.entities(cluster, 'meters', { timeoutMs: 120_000 });
for (let at = 0; at < (release === 1 ? count : 30_000); at += 500)
  await Promise.all(Array.from({ length: 500 }, (_, offset) => meters.get('m' + ((at + offset) % count)).add()));
await node.raft.releaseUpgrades();
const startMs = performance.now();
await meters.get('m0')['probe' + release]();
console.log(performance.now() - startMs);
await node.raft.holdUpgrades();
await node.raft.takeSnapshot();
await cluster.close();
await node.close();`;

const project = new Project({ 'meter.machine.ts': '', 'node.ts': PROGRAM });
const times = COUNTS.map((): number[] => []);
for (let release = 1; release <= ROUNDS + 1; release++) {
  project.write({ 'meter.machine.ts': createSource(release) });
  await project.decoraft('release');
  const program = await project.bundle('node.ts', 'node');
  for (const [at, count] of COUNTS.entries()) {
    const options = { cwd: project.root, env: { NODE_ENV: 'production' }, stdio: 'pipe' } as const;
    const output = execFileSync(process.execPath, [program, `${count}`, `${release}`], options);
    if (release > 1) times[at]?.push(Number(output));
  }
}
project.remove();

const [fewMs = 0, manyMs = 0] = times.map(
  (each) => each.toSorted((left, right) => left - right)[ROUNDS >> 1],
);
console.table([rounded({ fewMs, manyMs, ratio: manyMs / fewMs })]);
