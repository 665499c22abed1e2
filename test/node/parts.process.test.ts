/** The protections of a hand-assembled node that need a process of their own. See also `parts.test.ts`. */
import { spawnSync } from 'node:child_process';
import { expect, it, onTestFinished } from 'vitest';
import { Project } from '../project/project.js';

const FILE = 'account.machine.ts';

const ACCOUNT = `import { cmd, StateMachine } from 'decoraft';
export class Account extends StateMachine {
  private balance = 1000;
  @cmd pay(): number { return (this.balance -= 10); }
}`;

const START = `import { durableStorage, RaftService, RpcServer } from 'decoraft/parts';
const server = new RpcServer({ address: '127.0.0.1:0' });
await server.listen();`;

function createProject(files: Readonly<Record<string, string>>) {
  const project = new Project(files);
  onTestFinished(() => project.remove());
  const run = (...args: readonly string[]) =>
    spawnSync(process.execPath, args, { cwd: project.root, encoding: 'utf8', timeout: 60_000 });
  return { project, run };
}

it('a fatal error without a listener ends the process', () => {
  const { run } = createProject({
    'node.js': `${START}
      import { DecoraftError } from 'decoraft';
      let onDamage;
      const open = (options) => {
        onDamage = options.onDamage;
        return durableStorage('data').open(options);
      };
      await new RaftService({ server, storage: { open }, id: 'a' }).bootstrap({ a: server.address });
      onDamage(new DecoraftError('DiskFailed', 'the platter has cracked'));`,
  });
  expect(run('node.js')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('the platter has cracked'),
  });
});

it('an edit that only the compiler has seen is refused', async () => {
  const { project, run } = createProject({
    [FILE]: ACCOUNT,
    'node.ts': `${START}
      import { Account } from './generated/operations.js';
      const raft = new RaftService({ server, storage: durableStorage('data'), id: 'a' });
      raft.register('account', new Account());
      await raft.bootstrap({ a: server.address });
      process.exit(0);`,
  });
  await project.decoraft('generate');
  const flags = '--ignoreConfig --noCheck --module nodenext --target es2022 --outDir dist node.ts'.split(' ');
  run('node_modules/typescript-7/bin/tsc', ...flags);
  expect(run('dist/node.js')).toMatchObject({ status: 0 });
  project.replace('dist/account.machine.js', '-= 10', '-= 50');
  expect(run('dist/node.js').stderr).toContain('the compiled code of Account has changed');
});
