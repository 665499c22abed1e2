import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { Archive, Lookup } from './generated/operations.js';

async function lookUp(how: string) {
  const archive = new Archive();
  const test = testMachine(entities(Lookup), { services: { archive } });
  const run = test.get('1');
  run.start(how);
  await test.$advanceAsync(600_000);
  return { archive, run };
}

it.each([
  ['large result', 'its result has 3000'],
  ['instance', 'its result is not plain data'],
  ['wrong type', 'its result does not have the declared type'],
  ['large error', 'its error has 300'],
  ['instance in error', 'its error is not plain data'],
])('%s: the call is not repeated, and waits for an operator', async (how, reason) => {
  const { archive, run } = await lookUp(how);
  expect(run.status()).toMatchObject({ state: 'paused', reason: expect.stringContaining(reason) });
  expect(JSON.stringify(run.status())).not.toMatch(/secret/i);
  run.resolveStep(0, 'complete', { text: 'looked up' });
  expect([run.status(), archive.callCount]).toMatchObject([{ result: 'looked up' }, 1]);
});

it.each([
  ['unknown service', 'no such service or method'],
  ['unknown method', 'no such service or method'],
  ['NaN', 'an argument'],
  ['wrong argument', 'an argument'],
])('%s: the run pauses without a call', async (how, reason) => {
  const { archive, run } = await lookUp(how);
  expect(run.status()).toMatchObject({ state: 'paused', reason: expect.stringContaining(reason) });
  expect(JSON.stringify(run.status())).not.toContain('secret');
  expect(archive.callCount).toBe(0);
});

it.each(['Unimplemented', 'InvalidArgument', 'TypeError'])('%s within the method is retried', async (how) => {
  const { archive, run } = await lookUp(how);
  expect([run.status(), archive.callCount]).toMatchObject([{ result: 'found' }, 2]);
});
