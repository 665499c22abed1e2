import { signal, type Steps } from 'decoraft/workflows';
import { machineId } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { createSecret, createToken, entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createCall, GroupLog } from '../split/group-log.js';
import { defineRelease, joinRelease } from '../../support/releases.js';
import { FullReplica } from '../../support/replicas.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { Gateway, Hall, Script } from './generated/operations.js';
import { ScriptClient } from './generated/script.client.js';

function createTest(type = Script) {
  const gateway = new Gateway();
  const test = testMachine(entities(type), { receivers: { halls: entities(Hall) }, services: { gateway } });
  return { gateway, test, run: test.get('run') };
}

it.each([Object.assign(new Error(), { message: null }), Object.create(null)])(
  'a service that throws %o is called again',
  async (thrown) => {
    const { gateway, run, test } = createTest();
    vi.spyOn(gateway, 'charge').mockRejectedValueOnce(thrown);
    run.start(['charge', 'visa']);
    await test.$advanceAsync(1_000);
    expect(run.status()?.state).toBe('completed');
  },
);

it('a snapshot can be restored while a release builds the indexes of runs', () => {
  class Next extends Script {}
  defineRelease(Next, Script);
  joinRelease('test/features/workflows', 2, Next);
  const deploy = (type: typeof Script, earlier?: GroupLog): GroupLog => {
    const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
    replica.register('scripts', entities(type));
    if (earlier) replica.restore(earlier.replica.snapshot());
    return new GroupLog(undefined, undefined, replica);
  };
  const first = deploy(Script);
  const session = first.open();
  for (let run = 0; run <= 100; run++)
    first.command(session, createCall('start', [`${run}`, ['sleep', 1e9]], machineId('scripts')));
  const { replica } = deploy(Next, first);
  replica.restore(replica.snapshot());
  expect(replica.upgrades.listReleases()[0]!.staged).toBeDefined();
});

it('a run continues when the nodes register a forgotten receiver', async () => {
  const cluster = new VirtualCluster();
  onTestFinished(() => cluster.close());
  for (const id of 'abc') await cluster.startNode(id, { machines: { scripts: entities(Script) } });
  const run = ScriptClient.entities(await cluster.connect(), 'scripts').get('1');
  await cluster.during(run.start(['sleep', 1], ['print', 1]));
  for (const id of 'abc') {
    await cluster.closeNode(id);
    await cluster.startNode(id, { machines: { scripts: entities(Script), halls: entities(Hall) } });
  }
  expect(await cluster.during(run.result())).toEqual([undefined, 1]);
});

it('the service steps of a user wait for its quota of work', async () => {
  const [cluster, gateway, secret] = [new VirtualCluster(), new Gateway(), createSecret()];
  onTestFinished(() => cluster.close());
  await cluster.startNode('a', {
    peers: { a: cluster.address('a') },
    secret,
    machines: { scripts: entities(Script) },
    services: { gateway },
  });
  const eve = await cluster.connect({ token: await createToken({ secret, id: 'eve' }) });
  const { server } = cluster.assembled('a');
  vi.spyOn(gateway, 'charge').mockImplementationOnce(async () => {
    server.getAccount({ id: 'eve', roles: [] })!.spend(1_000);
    return 'paid';
  });
  await cluster.during(
    ScriptClient.entities(eve, 'scripts').get('1').start(['charge', 'visa'], ['charge', 'visa']),
  );
  await cluster.pass(1_000);
  expect(gateway.attempts).toHaveLength(0);
  await cluster.until('the second step has begun', () => gateway.attempts[0]);
});

it('a failed step does not succeed at a second yield*', async () => {
  class Retrying extends Script {
    override *run(): Steps<unknown[]> {
      const charge = this.service<Gateway>('gateway').charge(1, 'empty');
      try {
        return [yield* charge];
      } catch {
        return [yield* charge];
      }
    }
  }
  defineRelease(Retrying);
  const { run, test } = createTest(Retrying);
  run.start();
  await test.$advanceAsync();
  expect(run.status()).toMatchObject({ reason: expect.stringContaining('only once') });
});

it('the method run can read startedBy', () => {
  class Named extends Script {
    override *run(): Steps<unknown[]> {
      yield* this.sleep(0);
      return [this.startedBy];
    }
  }
  defineRelease(Named);
  const { run, test } = createTest(Named);
  test.$principal = { id: 'ann', roles: ['decoraft:admin'] };
  run.start();
  expect(run.status()).toMatchObject({ result: ['ann'] });
});

it('a signal that calls super arrives once', () => {
  class Loud extends Script {
    @signal({ beforeStart: true }) override note(text: string): string {
      return `${super.note(text)}!`;
    }
  }
  defineRelease(Loud);
  const { run } = createTest(Loud);
  run.note('go');
  run.start(['receive', 0], ['try', [['receive', 0]]]);
  expect(run.status()).toMatchObject({ result: ['go!', 'DeadlineExceeded'] });
});

it('a run without a starter does not continue as the sender of a signal', () => {
  const { run, test } = createTest();
  run.start(['receive', Infinity], ['sell', 'main']);
  test.$principal = { id: 'root', roles: ['decoraft:admin'] };
  run.note('approved');
  expect(test.$receivers.halls.get('main').get('A1')).toBe('sold to decoraft:anonymous');
});
