import { Counter } from '@decoraft/collections';
import { CounterClient } from '@decoraft/collections/client';
import { DecoraftError } from 'decoraft/client';
import { expect, it, onTestFinished } from 'vitest';
import { VirtualCluster } from '../../support/virtual-cluster.js';

it('plainMessage is the message of the machine, without codes and method', async () => {
  const cluster = await VirtualCluster.start(undefined, { machines: () => ({ visits: new Counter() }) });
  onTestFinished(() => cluster.close());
  const visits = new CounterClient(await cluster.connect(), 'visits');
  const error = DecoraftError.from(
    await cluster.during(visits.reset(0.5).catch((thrown: unknown) => thrown)),
  );
  expect(error.message).toBe(`CommandRejected: visits.reset: InvalidArgument: ${error.plainMessage}`);
});

it('plainMessage of any other error lacks only the code', () => {
  const error = new DecoraftError('Unavailable', 'a: no node responds', { data: { message: 'other' } });
  expect(error.plainMessage).toBe('a: no node responds');
});

it('plainMessage keeps the colons of an AlreadyExists that no index has thrown', () => {
  expect(new DecoraftError('AlreadyExists', 'name taken: Ada').plainMessage).toBe('name taken: Ada');
});
