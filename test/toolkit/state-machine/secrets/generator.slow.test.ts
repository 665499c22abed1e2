import type { Secret, StateMachine } from 'decoraft';
import { type Cluster, connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { machineId } from 'decoraft/internal/protocol';
import { startNode } from 'decoraft/server';
import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Project } from '../../../project/project.js';
import { PATIENT, POLL } from '../../rpc/security/secure-cluster.js';
import { freePeers } from '../../../support/node-process.js';

const KEYS = `import { cmd, event, index, Secret, StateMachine, sub, table } from 'decoraft';
type Token = Secret;
export class Keys extends StateMachine {
  private allowed = new Map<string, Readonly<{ token?: Token }>>();
  private rows = table<[string, Token], number>();
  private tokens = new Set<Token>();
  @sub onUsed = event<(token: Secret) => number>();
  @index byToken() { return { key: new Secret('') }; }
  @cmd load(owners: { byToken: Map<Secret, string> }): void {}
}`;

it('the generator refuses a secret as any kind of key', { tags: 'long' }, async () => {
  const project = new Project({ 'keys.machine.ts': KEYS });
  onTestFinished(() => project.remove());
  const output = await project.decoraft('generate', 1);
  const subjects = Array.from(output.matchAll(/Keys\.(\w+):? uses a Secret as/g), ([, name]) => name);
  expect(new Set(subjects)).toEqual(new Set(['rows', 'tokens', 'onUsed', 'byToken', 'load']));
});

const PROGRAM = `export { Integration } from './generated/operations.js';
export { IntegrationClient } from './generated/integration.client.js';`;

interface Program {
  readonly Integration: new () => StateMachine;
  readonly IntegrationClient: new (
    cluster: Cluster,
    name: string,
    options: object,
  ) => { setKey(key: string): Promise<void> };
}

it(
  'the releases in the guide turn a string into a secret, and serve the old client',
  { tags: 'long' },
  async () => {
    const page = readFileSync(new URL('../../../../docs/data/secrets.md', import.meta.url), 'utf8');
    const project = new Project({ 'integration.machine.ts': '', 'program.ts': PROGRAM });
    onTestFinished(() => project.remove());
    const programs: Program[] = [];
    for (const [, number, source] of page.matchAll(/<!-- release (\d) -->\n\n```ts\n([^]+?)```/g)) {
      project.write({ 'integration.machine.ts': source! });
      await project.decoraft('release');
      programs.push((await import(await project.bundle('program.ts', number!))) as Program);
    }
    expect(readFileSync(project.path('generated/integration.state.ts'), 'utf8')).toContain(
      'import type { Secret }',
    );
    vi.stubEnv('NODE_ENV', 'production');
    onTestFinished(() => void vi.unstubAllEnvs());
    const peers = await freePeers(['a']);
    const options = {
      id: 'a',
      peers,
      dataDir: project.path('data'),
      logger: noopLogger,
      handleSignals: false,
      insecure: true,
    };
    const [first, second] = programs as [Program, Program];
    async function setWithOldClient(key: string): Promise<void> {
      await using cluster = await connect([peers['a']!]);
      await new first.IntegrationClient(cluster, 'keys', PATIENT).setKey(key);
    }

    const old = await startNode({ ...options, machines: { keys: new first.Integration() } });
    onTestFinished(() => old.close());
    await setWithOldClient('one');
    await old.close();
    await using node = await startNode({ ...options, machines: { keys: new second.Integration() } });
    const reveal = (): string => {
      const fields = node.raft.replica.machines.inspect(machineId('keys'))!.readFields(undefined)!;
      return (fields['apiKey'] as Secret).reveal();
    };
    await expect.poll(reveal, POLL).toBe('one');
    await setWithOldClient('two');
    expect(reveal()).toBe('two');
  },
);
