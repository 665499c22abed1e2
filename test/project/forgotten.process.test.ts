/** A user who never runs `decoraft release`. Each run of the program pays once, and ends with `kill -9`. */
import { spawnSync } from 'node:child_process';
import { cpSync, renameSync } from 'node:fs';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { freePeers } from '../support/node-process.js';
import { Project } from './project.js';

const FILE = 'account.machine.ts';

const ACCOUNT = `import { cmd, field, StateMachine } from 'decoraft';
export class Account extends StateMachine {
  private balance = 1000;
  @cmd pay(): number { return (this.balance -= 10); }
}`;

const createProgram = (address: string): string => `import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { AccountClient } from './generated/account.client.js';
import { Account } from './generated/operations.js';
await startNode({ id: 'a', peers: { a: '${address}' }, dataDir: 'data', machines: { account: new Account() } });
console.log('left', await new AccountClient(await connect(['${address}']), 'account').pay());
process.kill(process.pid, 'SIGKILL');`;

let project: Project;

beforeEach(async () => {
  project = new Project({ [FILE]: ACCOUNT, 'node.ts': createProgram((await freePeers(['a']))['a']!) });
  await project.decoraft('generate');
});

afterEach(() => project.remove());

function run(...args: readonly string[]): string {
  const { stderr, stdout } = spawnSync(process.execPath, args, {
    cwd: project.root,
    encoding: 'utf8',
    timeout: 120_000,
  });
  return stdout + stderr;
}

it(
  'in development, keeps the data through edits, and refuses stale generated files',
  { tags: 'long' },
  async () => {
    const pay = (): string => run('--import', 'tsx', 'node.ts');
    expect(pay()).toContain('left 990');
    project.replace(FILE, '-= 10', '-= 50');
    expect(pay()).toContain(`${FILE} has changed since Account was generated; run \`npx decoraft generate\``);
    await project.decoraft('generate');
    expect(pay()).toContain('left 940');
    project.replace(FILE, 'this.balance', 'this.cents');
    project.replace(FILE, 'private balance', "@field({ was: 'balance' }) private cents");
    await project.decoraft('generate');
    expect(pay()).toContain('left 890');
  },
);

it('on a server, refuses the edit with a command that repairs the build', { tags: 'long' }, async () => {
  expect(run(await project.bundle('node.ts', 'first'))).toContain('left 990');
  // The node of the next build cannot load the earlier draft, but the developer still has it.
  renameSync(project.path('.decoraft'), project.path('laptop'));
  project.replace(FILE, '-= 10', '-= 50');
  await project.decoraft('generate');
  const refusal = /SchemaMismatch: .*\(changed: command pay\).*`npx decoraft (.+?)`/;
  const output = run(await project.bundle('node.ts', 'second'));
  expect(output).toMatch(refusal);

  cpSync(project.path('laptop'), project.path('.decoraft'), { recursive: true });
  await project.decoraft(refusal.exec(output)![1]!);
  project.remove('.decoraft');
  const repaired = await project.bundle('node.ts', 'third');
  expect(
    run('node_modules/@decoraft/cli/dist/main.js', 'history', 'replay', 'data', '--app', repaired),
  ).toContain('account.pay() → 990');
  expect(run(repaired)).toContain('left 940');

  project.replace(FILE, '-= 50', '-= 10');
  expect(await project.decoraft('release')).toMatch(/Release 3: .*\n +Account changes command pay/);
  expect(run(await project.bundle('node.ts', 'undone'))).toContain('left 930');
});

it('refuses an edit that only the compiler has seen', { tags: 'long' }, async () => {
  const flags = '--ignoreConfig --noCheck --module nodenext --target es2022 --outDir dist node.ts'.split(' ');
  const deploy = (): string => run('node_modules/typescript-7/bin/tsc', ...flags) + run('dist/node.js');
  expect(deploy()).toContain('left 990');
  project.replace(FILE, '-= 10', '-= 50');
  expect(deploy()).toMatch(/compiled code of Account has changed.*`npx decoraft release`/);
  await project.decoraft('release');
  expect(deploy()).toContain('left 940');
});
