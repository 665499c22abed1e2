/** Runs the command line in a workspace, against nodes in this process. */
import type { StateMachine } from 'decoraft';
import { connect } from 'decoraft/client';
import { createSecret, type NodeOptions, startNode } from 'decoraft/server';
import { afterEach, beforeEach, onTestFinished, vi } from 'vitest';
import { Workspace } from '../../../packages/cli/test/command.js';
import { freePeers } from '../../support/node-process.js';

export const secret = createSecret();

export let workspace: Workspace;

export function useWorkspace(): void {
  beforeEach(() => {
    workspace = new Workspace({
      'app.mjs': 'export const { machines, membership, placement } = createCode();',
      '.env': `DECORAFT_SECRET=${secret}`,
    }).install();
  });
  afterEach(() => void vi.unstubAllGlobals().unstubAllEnvs());
}

/** Starts a cluster, to which the following commands go. */
export async function startCluster(
  create: () => Partial<NodeOptions> & { machines: Record<string, StateMachine> },
  dataDir = ':memory:',
) {
  vi.stubGlobal('createCode', create);
  const peers = await freePeers(['a']);
  const logged: string[] = [];
  const logger = { log: (_level: string, message: string) => void logged.push(message) };
  const options = { id: 'a', peers, secret, dataDir, logger, handleSignals: false };
  const node = await startNode({ ...options, ...create(), settings: { electionTicks: 3 } });
  const client = await connect([peers['a']!], { secret, sessionTimeoutMs: 60_000 });
  onTestFinished(() => client.close().then(() => node.close()));
  vi.stubEnv('DECORAFT_ADDRESSES', peers['a']);
  return { client, logged, node };
}

export async function decoraft(line: string, ...more: string[]): Promise<string> {
  const { code, errors, output } = await workspace.run(...line.split(' '), ...more, '--app=app.mjs');
  return code === 0 ? output : `${code}: ${output}${errors}`;
}
