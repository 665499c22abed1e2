import { entities } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { expect, it, vi } from 'vitest';
import { Gateway, Hall, Script } from './generated/operations.js';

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
