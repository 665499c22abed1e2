import { type Cluster, connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import { createSecret, createToken, type NodeOptions, startNode } from 'decoraft/server';
import { onTestFinished, vi } from 'vitest';
import { later } from '../support/later.js';
import { freePeers } from '../support/node-process.js';

export const DENIED = { code: 'PermissionDenied' };

/** Sets `DECORAFT_SECRET` for the nodes of the running test. Returns a function that signs tokens. */
export function useSecret(): (id: string, ...roles: string[]) => Promise<string> {
  const secret = createSecret();
  vi.stubEnv('DECORAFT_SECRET', secret);
  onTestFinished(() => void vi.unstubAllEnvs());
  return (id, ...roles) => createToken({ secret, id, roles });
}

/** Starts a node with a secret. `closeAll` closes the node and its users. */
export async function startWithUsers(machines: NonNullable<NodeOptions['machines']>) {
  const sign = useSecret();
  const peers = await freePeers(['a']);
  const { address } = later(
    await startNode({ id: 'a', dataDir: ':memory:', peers, machines, logger: noopLogger }),
  );
  const signIn = async (id: string, ...roles: string[]): Promise<Cluster> =>
    later(await connect([address], { token: await sign(id, ...roles) }));
  return { address, signIn };
}
