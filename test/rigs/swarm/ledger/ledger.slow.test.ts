import { describe, expect, onTestFinished, test } from 'vitest';
import { type Effect, Ledger, type LedgerState } from './ledger.js';
import { Swarm } from '../swarm.js';

type Put = (this: Ledger, ...args: Parameters<Ledger['put']>) => Effect;

// oxlint-disable-next-line typescript/unbound-method
const put: Put = Ledger.prototype.put;

/** Runs a world without faults, in which `faulty` executes the commands of a client from its fifth on. */
function simulateWith(faulty: Put) {
  onTestFinished(() => void (Ledger.prototype.put = put));
  Ledger.prototype.put = function (...args) {
    return (args[1] < 5 ? put : faulty).apply(this, args);
  };
  return new Swarm(1, 'single-machine nodes=1 clients=2 durationMs=1500 thinkMs=20').run();
}

/** Returns a command that calls `damage` after the correct one. */
function after(damage: (ledger: Ledger, client: string, key: string) => void): Put {
  return function (...args) {
    const effect = put.apply(this, args);
    damage(this, args[0], args[2]);
    return effect;
  };
}

const getEffects = (ledger: Ledger, client: string) =>
  (ledger as unknown as LedgerState).effects[client] as number[];

describe('the checks of a world detect', () => {
  test.each<[string, Put, RegExp]>([
    [
      'a command executed twice',
      after((ledger, client) => getEffects(ledger, client).push(5)),
      /and again at/,
    ],
    [
      'an acknowledged command that was not executed',
      after((ledger, client) => getEffects(ledger, client).pop()),
      /was acknowledged, but had no effect/,
    ],
    [
      'a result that no order of the calls explains',
      function (...args) {
        return { ...put.apply(this, args), before: 'nonsense' };
      },
      /lineariz/i,
    ],
    [
      'a lost write',
      after((ledger) => Object.assign(ledger, { values: {} })),
      /subscribed to key \w, and received/,
    ],
    [
      'an event for a change that did not happen',
      after((ledger, _client, key) => ledger.onKey(key).notify({ key, before: null, value: 'other' })),
      /subscribed to key \w, and received/,
    ],
    [
      'a missing event',
      function (client, number, _key, value) {
        return put.call(this, client, number, 'unwatched', value);
      },
      /received no event for its own value/,
    ],
  ])('%s', async (_title, faulty, finding) => {
    expect((await simulateWith(faulty)).violation?.message).toMatch(finding);
  });

  test('nothing in a correct ledger', async () => {
    const { report, violation } = await simulateWith(put);
    expect(violation).toBeUndefined();
    expect(report.operations.returned).toBeGreaterThan(20);
  });
});
