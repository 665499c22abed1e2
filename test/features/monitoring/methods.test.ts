import { entities } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { PATIENT, POLL, SecureCluster } from '../../toolkit/rpc/security/secure-cluster.js';
import { ClubClient } from '../../toolkit/state-machine/access/generated/club.client.js';
import { Club, Invitations } from '../../toolkit/state-machine/access/generated/operations.js';
import { InvitationsClient } from '../../toolkit/state-machine/access/generated/invitations.client.js';
import { collect } from '../../support/streams.js';
import { parseMetrics } from './promtool.js';

async function start() {
  const cluster = new SecureCluster();
  onTestFinished(() => cluster.close());
  await cluster.startAll({ machines: { clubs: entities(Club), invitations: new Invitations() } }, ['a']);
  const signIn = async (id: string) => {
    const { client } = await cluster.connect({ token: await cluster.createToken(id) });
    return {
      club: ClubClient.entities(client, 'clubs', PATIENT).get('chess'),
      invitations: new InvitationsClient(client, 'invitations', PATIENT),
    };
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

it('shows the viewers and runs of a live query, and whether they share a result', async () => {
  const { ada, bob, read } = await start();
  await ada.club.say('one');
  const views = [ada, bob]
    .flatMap(({ club, invitations }) => [club.live.read(), invitations.live.mine()])
    .map(collect);
  await expect.poll(() => views.flat(), POLL).toHaveLength(4);
  await ada.club.say('two');
  await expect.poll(() => views.flat(), POLL).toHaveLength(6);
  expect(await read('method_viewers')).toEqual({ 'clubs read live': 2, 'invitations mine live': 2 });
  expect(await read('method_results')).toEqual({ 'clubs read live': 1, 'invitations mine live': 2 });
  const runs = await read('method_runs_total');
  expect(runs).toMatchObject({ 'clubs read live': 2, 'invitations mine live': 2 });
  expect(runs).not.toHaveProperty('clubs read qry');
});
