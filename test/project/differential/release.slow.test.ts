/** The same promise for the whole way: `decoraft release`, a node, and a client. */
import { checkProgram } from 'decoraft/internal/state-machine';
import { existsSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { stopAfter } from '../../../packages/cli/src/release/trial.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { buildProgram, createLibrary, deploy } from '../deployment.js';
import { Project } from '../project.js';
import { toReleased } from '../released-function.js';

const TILL = `import { cmd, StateMachine } from 'decoraft';
import { double } from './tools.js';

type Action = ((cents: number) => number) & { role?: string };
const ACTIONS: Record<'tip' | 'empty', Action> = { tip: (cents) => cents + 100, empty: () => 0 };
ACTIONS.empty.role = 'manager';

class Checks {
  isPositive(cents: number): boolean { return cents > 0; }
}
const listChecks = (): ((cents: number) => boolean)[] =>
  Object.entries(Object.getOwnPropertyDescriptors(Checks.prototype))
    .filter(([name, { value }]) => name !== 'constructor' && typeof value === 'function')
    .map(([, { value }]) => value);

export class Till extends StateMachine {
  private cents = 0;
  @cmd act(name: 'tip' | 'empty'): number {
    const { role } = ACTIONS[name];
    if (role && !this.context.principal.roles.includes(role)) throw new Error('not allowed');
    return (this.cents = ACTIONS[name](this.cents));
  }
  @cmd pay(cents: number): void {
    if (!listChecks().every((check) => check(cents))) throw new Error('invalid amount');
    this.cents += cents;
  }
  @cmd quote(cents: number): number { return double(cents); }
}`;
const TOOLS =
  'export class Tally extends Map<string, number> {}\nexport const double = (n: number) => 2 * n;';

interface Till {
  act(name: string): Promise<number>;
  pay(cents: number): Promise<void>;
  quote(cents: number): Promise<number>;
}

describe('a released machine', () => {
  const cluster = new VirtualCluster();
  let project: Project;
  let till: Till;
  beforeAll(async () => {
    project = new Project({
      'src/till.machine.ts': TILL,
      'src/tools.ts': TOOLS,
      'program.ts': `import { Till } from './src/generated/operations.js';
import { TillClient } from './src/generated/till.client.js';
export const createMachines = () => ({ till: new Till() });
export const open = (cluster) => new TillClient(cluster, 'till');`,
    });
    till = await deploy(cluster, await buildProgram<Till>(project, 'first'));
  }, 120_000);
  afterAll(() => cluster.close().finally(() => project.remove()));

  it('finds the role that a statement has put on a function in a table', async () => {
    expect(await till.act('tip')).toBe(100);
    await expect(till.act('empty')).rejects.toThrow('not allowed');
  });

  it('finds the methods of an ordinary class by their descriptors', async () => {
    await expect(till.pay(-500)).rejects.toThrow('invalid amount');
  });

  it('may import a file with a subclass of Map', async () => {
    expect(await till.quote(2)).toBe(4);
  });
});

it(
  'decoraft release names the line that fails to load, and writes no release',
  { timeout: 120_000 },
  async () => {
    const project = new Project({
      ...createLibrary(
        'parser',
        'export const parse = (text) => JSON.parse(text);',
        'export const parse: (text: string) => void;',
      ),
      'src/till.machine.ts': TILL,
      'src/tools.ts': `import { parse } from 'parser';\n${TOOLS}\nparse('{');`,
    });
    onTestFinished(() => project.remove());
    expect(await project.decoraft('release', 1)).toMatch(/src\/tools\.ts:4: .*JSON.*could not load/);
    expect(existsSync(project.path('src/releases'))).toBe(false);
    expect(existsSync(project.path('.decoraft/drafts'))).toBe(true);
    project.replace('src/tools.ts', "'{'", "'{}'");
    expect(await project.decoraft('release')).toContain('Release 1: src/releases/');
  },
);

it('the check of a release names the line of an endless loop', async () => {
  const project = new Project({ 'main.ts': 'export let count = 0;\nwhile (count >= 0) count %= 2;' });
  onTestFinished(() => project.remove());
  const released = toReleased(project, 'main.ts', 'count');
  await expect(stopAfter(50, () => checkProgram(released))).rejects.toThrow(
    'main.ts:2: still running after 50 ms',
  );
});
