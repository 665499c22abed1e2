/** The number of a member keeps its meaning for clients, and for all work that an earlier release has left behind. */
import { spawnSync } from 'node:child_process';
import { copyFileSync, readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import { Project } from './project.js';

const ACTION = 'export enum Action { Lock, Unlock }';

function open(classes: string, others = {}): Project {
  const project = new Project({
    'src/action.ts': ACTION,
    'src/door.machine.ts': `import { cmd, event, qry, rpc, RpcService, StateMachine, sub } from 'decoraft';
      import { signal, type Steps, workflow, Workflow } from 'decoraft/workflows';
      import type { Action } from './action.js';
      ${classes}`,
    ...others,
  });
  onTestFinished(() => project.remove());
  return project;
}

const LASTING = `
  export class Door extends StateMachine {
    static readonly entities = 'doors';
    @sub onActed = event<() => Action>();
    @cmd act(action: Action): void {}
    @cmd({ internal: true }) byTimer(action: Action): void {}
    @cmd({ internal: true }) byMessage(action: Action): void {}
    @cmd plan(): void { this.schedule(1, 'byTimer', 0); this.send(Door, 'back').byMessage(0); }
    @qry byStep(): Action { return 0; }
  }
  export class Motor extends RpcService {
    @rpc turn(action: Action): void {}
    @rpc test(action: Action): void {}
  }
  export class Round extends Workflow {
    @workflow *run(): Steps<void> {
      yield* this.query(Door, 'front').byStep();
      yield* this.service<Motor>('motor').turn(0);
      yield* this.receive(this.choose);
    }
    @signal choose(action: Action): void {}
  }`;

it('refuses to renumber an enum for timers, messages, events and runs, and reports it for clients', async () => {
  const project = open(LASTING);
  await project.decoraft('release');
  copyFileSync(project.path('decoraft.lock.json'), project.path('deployed.json'));
  project.write({ 'src/action.ts': 'export enum Action { Unlock, Lock }' });
  const output = await project.decoraft('generate', 1);
  const refused = Array.from(output.matchAll(/(?:enum-renumbered|called-service-changed) +(\w+\.\w+)/g));
  expect(refused.map(([, subject]) => subject!).toSorted()).toEqual([
    'Door.byMessage',
    'Door.byStep',
    'Door.byTimer',
    'Door.onActed',
    'Motor.turn',
    'Round.choose',
  ]);
  expect(output).toContain('Action.Unlock was 1 and is 0 now');
});

it('`decoraft check` reports a renumbered argument of a machine or a service as a break', async () => {
  const project = open(`
    export class Door extends StateMachine { @cmd act(action: Action): void {} }
    export class Motor extends RpcService { @rpc async *watch(): AsyncGenerator<Action> {} }`);
  await project.decoraft('release');
  copyFileSync(project.path('decoraft.lock.json'), project.path('deployed.json'));
  project.write({ 'src/action.ts': 'export enum Action { Knock, Lock, Unlock }' });
  const output = await project.decoraft('check --against deployed.json', 1);
  expect(output).toMatch(/breaks clients[^]*Door\.act[^]*Action\.Lock was 0 and is 1 now[^]*Motor\.watch/);
});

it('a page imports the values of enums from the client, and bundles no class', async () => {
  const project = open(
    `export enum Size { Small = 's', Below = -1, 'X-L' = 3 }
    export const enum Side { Front, Back }
    export enum Kind { Wood }
    export class Door extends StateMachine {
      static readonly singleton = 'door';
      code = 'only on the nodes';
      @cmd act(action: Action, size: Size, side: Side.Back, kind: Kind): void {}
    }`,
    {
      'src/motor.service.ts': `import { rpc, RpcService } from 'decoraft';
        import type { Action } from './action.js';
        export enum Kind { Diesel }
        export class Motor extends RpcService {
          static readonly service = 'motor';
          @rpc turn(action: Action, kind: Kind): void {}
        }`,
      'page.ts': `import { Action, type AppClient, Side, Size } from './src/generated/client.js';
        import { Kind } from './src/generated/door.client.js';
        import { Kind as Fuel } from './src/generated/motor.client.js';
        const unlock: Action = Action.Unlock;
        export const act = ({ door, motor }: AppClient) =>
          [door.act(unlock, Size.Small, Side.Back, Kind.Wood), motor.turn(unlock, Fuel.Diesel)];
        export const values = { unlock, Size, back: Side.Back, Kind, Fuel };`,
    },
  );
  await project.decoraft('generate');
  const path = await project.bundle('page.ts', 'page');
  expect(readFileSync(path, 'utf8')).not.toContain('only on the nodes');
  expect((await import(path)).values).toEqual({
    unlock: 1,
    Size: { Small: 's', Below: -1, '-1': 'Below', 'X-L': 3, 3: 'X-L' },
    back: 1,
    Kind: { Wood: 0, 0: 'Wood' },
    Fuel: { Diesel: 0, 0: 'Diesel' },
  });
  const options =
    '--noEmit --strict --skipLibCheck --isolatedModules --module nodenext --types node --ignoreConfig';
  const command = ['node_modules/typescript-7/bin/tsc', ...options.split(' '), 'page.ts'];
  expect(spawnSync(process.execPath, command, { cwd: project.root, encoding: 'utf8' }).stdout).toBe('');
});
