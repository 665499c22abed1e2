import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { Counter, Locks } from '@decoraft/collections';
import { CounterClient, Lock } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { freePeers, until } from '../support/node-process.js';

const HOLDER = fileURLToPath(new URL('stalled-holder.mjs', import.meta.url));

it('a frozen holder writes nothing after its lock has passed to another client', async () => {
  const address = (await freePeers())['a']!;
  const machines = { locks: new Locks(), counter: new Counter() };
  await using node = await startNode({ id: 'a', peers: { a: address }, dataDir: ':memory:', machines });
  await using cluster = await connect([node.address]);

  const stall = async (style: 'using' | 'acquire'): Promise<string> => {
    const holder = spawn(process.execPath, [HOLDER, address, style], { stdio: ['pipe', 'pipe', 'inherit'] });
    onTestFinished(() => void holder.kill('SIGKILL'));
    let output = '';
    holder.stdout.on('data', (data) => (output += data));
    await until('the process has the lock', () => output.includes('holding'));
    holder.kill('SIGSTOP');
    await new Lock(cluster, 'locks', style).acquire();
    holder.stdin.write('continue');
    holder.kill('SIGCONT');
    await once(holder, 'close');
    return output;
  };

  const expected = 'holding\nunder the lock: SessionExpired, SessionExpired\nafterwards: applied\n';
  expect(await Promise.all([stall('using'), stall('acquire')])).toEqual([expected, expected]);
  expect(await new CounterClient(cluster, 'counter').with({ consistency: 'linearizable' }).get()).toBe(2);
});
