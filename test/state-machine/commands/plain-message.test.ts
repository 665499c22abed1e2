import { Counter } from '@decoraft/collections';
import { CounterClient } from '@decoraft/collections/client';
import { DecoraftError } from 'decoraft/client';
import { type ErrorCode, NEXT_STEP } from 'decoraft/internal/base';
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

it.each([
  ['Overloaded', { quota: 'storedBytes' }, 'your account has reached a limit'],
  ['Overloaded', { quota: 'loggedBytes', retryAfterMs: 5 }, 'too many requests; try again later'],
  ['InvalidArgument', { quota: 'commandBytes' }, 'the request is too large'],
  ['NoSpace', undefined, 'the service is unavailable; try again later'],
  ['NotFound', undefined, 'a problem'],
  ['CommandRejected', { code: 'Overloaded', message: 'Overloaded: full; raise maxBytes' }, 'full'],
  ['CommandRejected', { message: 'sold out; come again' }, 'sold out; come again'],
] as const)('plainMessage of %s with %j is for end users', (code, data, expected) => {
  expect(new DecoraftError(code, 'a problem; raise a limit', { data }).plainMessage).toBe(expected);
});

it('plainMessage has no advice for operators, whatever the code', () => {
  for (const code of Object.keys(NEXT_STEP) as ErrorCode[])
    expect(new DecoraftError(code, 'a problem; raise a limit').plainMessage).not.toContain('raise');
});

it('plainMessage keeps the text of an error of the page', () => {
  expect(DecoraftError.from(new Error('wrong password')).plainMessage).toBe('wrong password');
});

it('plainMessage keeps the colons of an AlreadyExists that no index has thrown', () => {
  expect(new DecoraftError('AlreadyExists', 'name taken: Ada').plainMessage).toBe('name taken: Ada');
});
