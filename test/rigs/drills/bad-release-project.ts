/** The application of `bad-release.ts`, as its users would write it. */
import { Project } from '../../project/project.js';

export const SOURCE = 'src/account.machine.ts';
/** The second rounds a half down, which one amount in 300 has. */
export const FEES = [
  'Math.round(cents / 300)',
  'Math.ceil(cents / 300 - 0.5)',
  'Math.floor(cents / 300 + 0.5)',
] as const;

/** @param collector The code for the account that receives the fee. */
const createAccount = (collector: string): string => `
import { cmd, qry, ref, StateMachine, table } from 'decoraft';
import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';

export class Account extends StateMachine {
  private cents = 0;
  private totals = table<string, number>();

  @cmd deposit(cents: number): void {
    const fee = ${FEES[0]};
    this.cents += cents - fee;
    ${collector}.collect(fee);
  }

  @cmd({ internal: true }) collect(fee: number): void {
    this.totals.set('fees', (this.totals.get('fees') ?? 0) + fee);
  }

  @qry read(): { cents: number; fees: number } {
    return { cents: this.cents, fees: this.totals.get('fees') ?? 0 };
  }
}
`;

/** Its result shows the release that has run it. */
const QUOTE = `
export class Quote extends Workflow {
  @workflow *run(cents: number): Steps<number> {
    yield* this.receive(this.accept, { timeoutMs: 86_400_000 });
    return ${FEES[0]};
  }

  @signal accept(): void {}
}
`;

const NODE = `
import { entities, startNode } from 'decoraft/server';
import { Account, Quote } from './generated/operations.js';

await startNode({ machines: { accounts: entities(Account), quotes: entities(Quote) }, placement: {}, ...readArguments() });

function readArguments() {
  const [id, dataDir, peers = ''] = process.argv.slice(2);
  return peers.startsWith('{') ? { id, dataDir, peers: JSON.parse(peers) } : {};
}
`;

/** @param hasTransfers Whether each account pays its fees to a partner: 0 to 1, 1 to 0, 2 to 3, and so on. */
export function createProject(hasTransfers: boolean): Project {
  const collector = hasTransfers ? "ref.asSystem(Account, 'accounts', String(Number(this.key) ^ 1))" : 'this';
  return new Project({
    'package.json': '{ "name": "bank", "type": "module" }',
    [SOURCE]: createAccount(collector) + QUOTE,
    'src/node.ts': NODE,
  });
}
