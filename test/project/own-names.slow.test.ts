/** The generator recognises the types and decorators of Decoraft by their origin, and not by their names. */
import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { Project } from './project.js';

async function generate(source: string) {
  const project = new Project({
    'src/all.machine.ts': `import { cmd, cmd as command, StateMachine } from 'decoraft';
      import { type Steps, workflow, Workflow } from 'decoraft/workflows';
      ${source}`,
  });
  onTestFinished(() => project.remove());
  await project.decoraft('generate');
  return { project, read: (path: string) => readFileSync(project.path(path), 'utf8') };
}

it('only the session of Decoraft, and a command under any name, make a call need a lease', async () => {
  const { read } = await generate(`
    interface CommandContext { session: string }
    type EntityRef<Machine> = { take(): void; machine?: Machine };
    const find = (): EntityRef<Booth> => ({ take() {} });
    export class Booth extends StateMachine {
      @command take(): void {}
      override sessionEnded(): void {}
    }
    export class Talks extends StateMachine {
      @cmd book(talk: CommandContext): string { return talk.session; }
      @cmd visit(): void { find().take(); }
    }`);
  expect(read('src/generated/booth.operations.ts')).toMatch(/sessionCommands: \[\s*'take',\s*\]/);
  expect(read('src/generated/talks.operations.ts')).not.toContain('sessionCommands');
});

it('a type with the name of a step is ordinary code of a workflow', async () => {
  const { project, read } = await generate(`
    type CommandStep<Machine, Name> = (machine?: Machine, name?: Name) => void;
    type ServiceStep<Service, Name> = (service?: Service, name?: Name) => void;
    interface MachineSteps { call(fee: number): number }
    export class Shop extends StateMachine { @cmd buy(): void {} }
    export class Bank extends RpcService { @rpc pay(): void {} }
    import { rpc, RpcService } from 'decoraft';
    const own: { buy: CommandStep<Shop, 'buy'>; pay: ServiceStep<Bank, 'pay'> } = { buy() {}, pay() {} };
    const fees: MachineSteps = { call: (fee) => fee };
    export class Order extends Workflow {
      @workflow *run(): Steps<number> { own.buy(); own.pay(); return fees.call(String(1).length); }
    }`);
  const { classes } = JSON.parse(read('decoraft.lock.json'));
  const { code } = classes.find(({ machine }: { machine?: string }) => machine === 'Order');
  expect(code).toMatchObject({ defers: [] });
  expect(code).not.toHaveProperty('services');
  await project.decoraft('release');
  project.replace('src/all.machine.ts', 'String(1)', 'String(10)');
  expect(await project.decoraft('release')).toContain('Order changes workflow run');
});
