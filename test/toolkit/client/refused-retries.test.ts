import type { Cluster } from 'decoraft/client';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ScriptedCluster } from '../host/containment/scripted-cluster.js';
import { Caller } from '../../rigs/swarm/feature.js';
import { FaultyLinks } from '../../support/faulty-links.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { NotesClient } from './generated/notes.client.js';
import { Notes } from './generated/operations.js';
import { catchError } from './site.js';

const asAda = (backend: Cluster) => new NotesClient(backend, 'notes', { actAs: { id: 'ada' } });

/** Starts a node that a backend reaches under two addresses. */
async function startBackend() {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  const policy = { mayAdd: true };
  const address = cluster.address('a');
  await cluster.startNode('a', {
    peers: { a: address },
    machines: { notes: new Notes() },
    auth: () => ({ id: 'web', roles: ['decoraft:backend'] }),
    authorize: (_, { method }) => method !== 'add' || policy.mayAdd,
  });
  await cluster.leader();
  const dial: FaultyLinks['dial'] = (_, ...others) => cluster.network.dial(address, ...others);
  const links = new FaultyLinks({ dial }, cluster.clock);
  const notes = asAda(await cluster.connect({ token: 'web', transport: links }, [address, 'other:1']));
  await cluster.during(notes.add('first'));
  return { address, cluster, links, notes, policy };
}

describe('a command whose retry is refused', () => {
  it('reports the quarantine if its first attempt was lost with the leader', async () => {
    const world = await ScriptedCluster.start();
    const { cluster } = world;
    for (let fault = 0; fault < 2; fault++) await cluster.during(world.call('heavy'));
    const links = new FaultyLinks(cluster.network, cluster.clock);
    const notes = new Caller(await cluster.connect({ transport: links }), 'notes');
    await cluster.during(notes.run('add', 'before'));
    links.silence(cluster.address('a'));
    const errors = Promise.all([notes.run('heavy'), notes.run('add', 'after')].map(catchError));
    await world.kill('a');
    expect(await cluster.during(errors)).toMatchObject([
      { code: 'ResourceExhausted', mayHaveHappened: false },
      undefined,
    ]);
    await world.expectNotes('before', 'after');
  });

  it('returns its result if its first attempt has run', async () => {
    const { address, cluster, links, notes, policy } = await startBackend();
    const reader = asAda(await cluster.connect({ token: 'web' }, [address]));
    const seen = reader.live.mine();
    onTestFinished(seen.subscribe(() => undefined));
    links.latencyMs = 100;
    const adding = notes.add('second');
    await cluster.until('the command has run', () => seen.current?.includes('second'));
    links.silence(address);
    policy.mayAdd = false;
    expect(await cluster.during(adding)).toBe('ada');
    expect(await cluster.during(notes.mine())).toEqual(['first', 'second']);
  });

  it('does not run if its first attempt arrives after the refusal', async () => {
    const { address, cluster, links, notes, policy } = await startBackend();
    links.silence(address);
    policy.mayAdd = false;
    const error = await cluster.during(catchError(notes.add('late')));
    expect(error).toMatchObject({ code: 'PermissionDenied', mayHaveHappened: false });
    policy.mayAdd = true;
    links.heal();
    await cluster.pass(100);
    expect(await cluster.during(notes.mine())).toEqual(['first']);
  });
});
