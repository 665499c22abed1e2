/** The sources that every runtime, bundler and test runner gets. `ending` is that of relative imports. */
export const getSources = (ending) => ({
  'a.machine.ts': `
import { cmd, event, qry, StateMachine, sub } from 'decoraft';

export enum Step { Small = 1, Large = 10 }

export class A extends StateMachine {
  private steps: { size: number }[] = [];
  @sub onAdded = event<() => number>();

  @cmd add(step: Step): number {
    if (this.steps.length > 1_000) throw new Error('code of the machine');
    // Takes long enough for the watchdog thread to record and measure the call.
    if (step === 10) for (let at = 0; at < 100_000; at++) JSON.parse(JSON.stringify({ at }));
    this.onAdded().notify(step);
    return this.steps.push({ size: step });
  }

  @qry count(): number {
    return this.steps.length;
  }
}`,

  'node.ts': `
import { entities, startNode } from 'decoraft/server';
import { A } from './generated/operations${ending}';

const machines = { single: new A(), many: entities(A) };
void startNode({ machines, origins: [process.env.ORIGIN ?? 'http://localhost'] }).then(() => console.log('started'));`,

  'use.ts': `
import { connect } from 'decoraft/client';
import { AClient } from './generated/a.client${ending}';

/** Adds to a machine and to an entity. Returns their counts and the event. */
export async function use(addresses: string[], secret?: string): Promise<string> {
  const cluster = await connect(addresses, { secret });
  try {
    const single = new AClient(cluster, 'single').with({ timeoutMs: 60_000 });
    let resolve!: (step: number) => void;
    const added = new Promise<number>((onAdded) => (resolve = onAdded));
    await single.onAdded(resolve);
    await single.add(10);
    const entityCount = await AClient.entities(cluster, 'many').get('key').add(1);
    return \`counts \${await single.count()} \${entityCount}, event \${await added}\`;
  } finally {
    await cluster.close();
  }
}`,

  'client.ts': `
import { use } from './use${ending}';

void use(process.argv.slice(2), process.env.DECORAFT_SECRET).then(console.log);`,
});

export const PAGE = `
import { use } from './use';

void use([location.hash.slice(1)]).then((text) => (document.title = text));`;

/** Each test prints its column of the table when it has passed. */
export const getTests = (ending, runner) => `
import { entities, startNode } from 'decoraft/server';
import { simulate, testMachine } from 'decoraft/testing';
import { strictEqual } from 'node:assert';
import { test } from '${runner}';
import { AClient } from './generated/a.client${ending}';
import { A } from './generated/operations${ending}';
import { use } from './use${ending}';

const check = (column: string, run: () => unknown) =>
  (test as Function)(column, async () => {
    await run();
    console.log(\`passed: \${column}\`);
  }${runner === 'node:test' ? '' : ', 120_000'});

check('testMachine', () => strictEqual(testMachine(new A()).add(1), 1));

check('simulate', () =>
  simulate({
    seed: 1,
    durationMs: 2_000,
    machines: { single: () => new A() },
    workload: async ({ client }) => void (await new AClient(client, 'single').add(1)),
  }));

check('startNode and connect', async () => {
  const machines = { single: new A(), many: entities(A) };
  const node = await startNode({ id: 'a', dataDir: 'data', machines });
  try {
    strictEqual(await use([node.address]), 'counts 1 1, event 10');
  } finally {
    await node.close();
  }
});`;
