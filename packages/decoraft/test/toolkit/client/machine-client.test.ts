import { expect, it } from 'vitest';
import type { Cluster } from '../../../src/toolkit/client/cluster.js';
import { MachineClient } from '../../../src/toolkit/client/machine-client.js';
import type { CallOptions } from '../../../src/toolkit/client/connection/options.js';
import type { Consistency } from '../../../src/toolkit/protocol/index.js';

/** The consistency of a query whose method declares `declared` when the client is created with `wanted`. */
function getLevel(declared: Consistency | undefined, wanted: Consistency | undefined): unknown {
  let level: unknown;
  const cluster = {
    query: (_call: unknown, { consistency }: CallOptions) => {
      level = consistency;
      return Promise.resolve();
    },
  } as unknown as Cluster;
  class Client extends MachineClient {
    constructor() {
      super(cluster, 'machine', wanted === undefined ? {} : { consistency: wanted });
    }

    read(): Promise<void> {
      return this.query('read', [], declared);
    }
  }
  void new Client().read();
  return level;
}

it.each<[Consistency | 'nothing', Consistency | 'nothing', Consistency]>([
  ['nothing', 'local', 'local'],
  ['nothing', 'linearizable', 'linearizable'],
  ['local', 'nothing', 'local'],
  ['local', 'session', 'session'],
  ['session', 'local', 'session'],
  ['session', 'lease', 'lease'],
  ['lease', 'session', 'lease'],
  ['lease', 'linearizable', 'linearizable'],
  ['linearizable', 'nothing', 'linearizable'],
  ['linearizable', 'local', 'linearizable'],
  ['linearizable', 'lease', 'linearizable'],
])('a method that declares %s, called with %s, runs at %s', (declared, wanted, level) => {
  const given = (word: Consistency | 'nothing') => (word === 'nothing' ? undefined : word);
  expect(getLevel(given(declared), given(wanted))).toBe(level);
});

it('a method that declares nothing, called with nothing, leaves the level to the connection', () => {
  expect(getLevel(undefined, undefined)).toBeUndefined();
});

it.each<Consistency | undefined>([undefined, 'local', 'linearizable'])(
  'an invalid level is passed on, not ignored, if a method declares %s',
  (declared) => {
    expect(getLevel(declared, 'strong' as Consistency)).toBe('strong');
  },
);

it('the compiler accepts only valid levels', () => {
  const options: CallOptions[] = [{ consistency: 'lease' }, { readToken: 'text' }];
  // @ts-expect-error There is no such level.
  options.push({ consistency: 'strong' });
  expect(options).toHaveLength(3);
});

it.each([undefined, '', 7])('refuses the machine name %j at once', (name) => {
  class Client extends MachineClient {}
  expect(() => new Client({} as Cluster, name as string)).toThrow(
    /^InvalidArgument: the name of a machine must be a non-empty string, got/,
  );
});
