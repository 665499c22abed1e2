import { entities } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { PATIENT, SecureCluster } from '../../rpc/security/secure-cluster.js';
import { ClubClient } from '../../state-machine/access/generated/club.client.js';
import { Club } from '../../state-machine/access/generated/operations.js';
import { parseMetrics } from './promtool.js';

async function start() {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  await cluster.startAll({ machines: { clubs: entities(Club) } }, ['a']);
  const signIn = async (id: string) => {
    const { client } = await cluster.connect({ token: await cluster.createToken(id) });
    return { club: ClubClient.entities(client, 'clubs', PATIENT).get('chess') };
  };
  /** Returns the values of a metric by their labels, without the group and the built-in machines. */
  const read = async (name: string): Promise<Record<string, number>> => {
    const metrics = parseMetrics(await cluster.nodes.get('a')!.monitor.collectMetrics());
    const samples = [...metrics].filter(
      ([series]) => series.startsWith(`decoraft_${name}{`) && !series.includes('"decoraft.'),
    );
    const getLabels = (series: string): string =>
      series
        .match(/(?<==")[^"]*/g)!
        .slice(1)
        .join(' ');
    return Object.fromEntries(samples.map(([series, value]) => [getLabels(series), value]));
  };
  return { ada: await signIn('ada'), bob: await signIn('bob'), read };
}

it('counts and times commands, queries and access rules separately', async () => {
  const { ada, bob, read } = await start();
  await ada.club.admit('ada');
  await ada.club.read();
  await expect(bob.club.read()).rejects.toThrow('PermissionDenied');
  expect(await read('method_runs_total')).toEqual({
    'clubs admit cmd': 1,
    'clubs read qry': 1,
    'clubs access rule': 3,
  });
  expect(Object.values(await read('method_errors_total'))).toEqual([0, 0, 0]);
  const total = await read('method_duration_seconds_sum');
  const longest = await read('method_max_duration_seconds');
  expect(longest['clubs read qry']).toBe(total['clubs read qry']);
  expect(longest['clubs access rule']).toBeLessThan(total['clubs access rule']!);
});
