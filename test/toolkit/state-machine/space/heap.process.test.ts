import { connect } from 'decoraft/client';
import { ClusterAdmin } from 'decoraft/server';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { KeyValueClient } from '../../../../examples/key-value/src/generated/key-value.client.js';
import { freePeers, NODE_PROGRAM, NodeProcess } from '../../../support/node-process.js';

const PATIENT = { timeout: 60_000 };

it(
  'a follower with a small heap makes the leader refuse, restarts, and recovers after deletions',
  { tags: 'long', timeout: 120_000 },
  async () => {
    const directory = await mkdtemp(join(tmpdir(), 'decoraft-heap-'));
    const peers = await freePeers(['a', 'b']);
    const start = (id: string, flags: readonly string[]): NodeProcess => {
      const node = new NodeProcess(id, join(directory, id), peers, { program: [...flags, NODE_PROGRAM] });
      node.start();
      return node;
    };
    const [large, small] = [start('a', []), start('b', ['--max-old-space-size=64'])];
    onTestFinished(async () => {
      await Promise.all([large.kill(), small.kill()]);
      await rm(directory, { recursive: true });
    });
    await Promise.all([large.whenReady(), small.whenReady()]);
    await using cluster = await connect([large.address]);
    const admin = new ClusterAdmin({ addresses: [large.address] });
    await admin.transferLeadership('a').finally(() => admin.close());
    const users = new KeyValueClient(cluster, 'users', { timeoutMs: PATIENT.timeout });

    let count = 0;
    const fill = async (): Promise<never> => {
      for (; ; count++) await users.set(`${count}`, 'x'.repeat(50_000));
    };
    await expect(fill()).rejects.toThrow(/NoSpace: users.set adds data, but node b is full: its heap/);
    expect(await users.get('0')).toHaveLength(50_000);
    await small.kill();
    small.start();
    await small.whenReady();
    await Promise.all(Array.from({ length: count }, (_, at) => users.set(`${at}`, '')));
    await expect.poll(() => users.set('again', 'x').then(() => true), PATIENT).toBe(true);
  },
);
