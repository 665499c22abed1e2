import { describe, expect, test } from 'vitest';
import { codes, getText, run, Workspace } from './workspace.js';

const MACHINE = `import { cmd, StateMachine } from '../toolkit/state-machine/index.js';
export class Part extends StateMachine { @cmd touch(): void {} }`;
const SERVICE = `import { rpc, RpcService } from './toolkit/service/index.js';
export class Desk extends RpcService { @rpc touch(): void {} }`;

const createManifest = (name: string, more = {}): string => JSON.stringify({ name, type: 'module', ...more });

describe('the paths of layers, such as src/toolkit/service/index.ts,', () => {
  test('are recognised and emitted in the package decoraft', () => {
    const files = { 'src/parts/part.machine.ts': MACHINE, 'src/desk.service.ts': SERVICE };
    const result = run(new Workspace({ 'package.json': createManifest('decoraft'), ...files }));
    expect(getText(result, 'part.operations.ts')).toContain(
      "{ defineOperations } from '../../toolkit/state-machine/index.js'",
    );
    expect(getText(result, 'desk.operations.ts')).toContain(
      "{ defineService } from '../toolkit/service/index.js'",
    );
    expect(getText(result, 'part.client.ts')).toContain(
      "{ MachineClient } from '../../toolkit/client/index.js'",
    );
    expect(getText(result, 'desk.client.ts')).toContain(
      "{ ServiceClient } from '../toolkit/client/index.js'",
    );
  });

  test("are the user's own in any other package", () => {
    const result = run(
      new Workspace({
        'package.json': createManifest('shop'),
        'src/toolkit/service/index.ts':
          'export class RpcService {}\nexport function rpc(..._: unknown[]): void {}',
        'src/desk.service.ts': SERVICE,
        'src/till.machine.ts': `import { rpc } from './toolkit/service/index.js';
import { cmd, StateMachine } from 'decoraft';
export class Till extends StateMachine { @cmd touch(): void {} @rpc other(): void {} }`,
      }),
    );
    expect([codes(result), result.classes.map(({ name }) => name)]).toEqual([[], ['Till']]);
    expect(getText(result, 'till.operations.ts')).toContain(
      "{ defineOperations } from 'decoraft/generated/server'",
    );
    expect(getText(result, 'till.client.ts')).toContain("{ MachineClient } from 'decoraft/generated/client'");
  });
});

test('a function of another layer, or a method, is not the decorator of the same name', () => {
  const decorator = 'cmd(...args: unknown[]): void;';
  const result = run(
    new Workspace({
      'package.json': createManifest('shop'),
      'node_modules/decoraft/package.json': createManifest('decoraft', {
        exports: { './internal/*': './dist/toolkit/*/index.js' },
      }),
      'node_modules/decoraft/dist/toolkit/host/index.d.ts': `export function ${decorator}`,
      'node_modules/decoraft/dist/toolkit/state-machine/index.d.ts': `export class StateMachine {}
export function ${decorator}
export const tools: { ${decorator} };`,
      'till.machine.ts': `import { cmd as unrelated } from 'decoraft/internal/host';
import { cmd, StateMachine, tools } from 'decoraft/internal/state-machine';
export class Till extends StateMachine {
  @cmd real(): void {}
  @unrelated first(): void {}
  @tools.cmd second(): void {}
}`,
    }),
  );
  expect(getText(result, 'till.table.ts')?.match(/^cmd \w+/gm)).toEqual(['cmd real']);
});
