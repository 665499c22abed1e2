import assert from 'node:assert';
import { isDeepStrictEqual } from 'node:util';
import { deserialize, serialize } from 'node:v8';
import { cmd, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import { testMachine } from 'decoraft/testing';
import lodash from 'lodash';
import { describe, expect, it } from 'vitest';

const VALUES: Readonly<Record<string, (count: number) => object>> = {
  'a Map': (count) => new Map([['tea', { count }]]),
  'a Set': (count) => new Set([count]),
  'an array': (count) => [{ count }],
  'an object': (count) => ({ count }),
  'nested collections': (count) => ({ list: [new Map([[1, new Set([count])]])] }),
  'a frozen object': (count) => Object.freeze({ tags: new Set([count]), list: Object.freeze([count]) }),
  'a date and bytes': (count) => ({ at: new Date(count), bytes: Uint8Array.of(count) }),
};

/** Receives two different values of the state, and a new value that equals the first. */
type Probe = (one: object, other: object, equal: object) => unknown;

const compare =
  (isEqual: (left: object, right: object) => unknown): Probe =>
  (one, other, equal) => [isEqual(one, other), isEqual(one, equal), isEqual(equal, one)];
const passes = (check: (left: object, right: object) => void): Probe =>
  compare((left, right) => !lodash.isError(lodash.attempt(check, left, right)));

const PROBES: Readonly<Record<string, Probe>> = {
  isDeepStrictEqual: compare(isDeepStrictEqual),
  'assert.deepStrictEqual': passes(assert.deepStrictEqual),
  'assert.deepEqual': passes(assert.deepEqual),
  'lodash.isEqual': compare(lodash.isEqual),
  'lodash.cloneDeep': (one) => lodash.cloneDeep(one),
  'lodash.merge': (one, other) => lodash.merge({}, { one }, { one: other }),
  'type checks of lodash': (one) => [lodash.isMap(one), lodash.isSet(one), lodash.isPlainObject(one)],
  'sizes of lodash': (one) => [lodash.size(one), lodash.isEmpty(one), lodash.toArray(one)],
  structuredClone: (one) => structuredClone(one),
  'v8.serialize': (one): unknown => deserialize(serialize(one)),
  'Object.prototype.toString': (one) => Object.prototype.toString.call(one),
  instanceof: (one) => [one instanceof Map, one instanceof Set, Array.isArray(one), one.constructor.name],
  JSON: (one) => JSON.stringify(one),
  iteration: (one) => [Symbol.iterator in one && [...(one as Set<unknown>)], Object.entries(one)],
  'a borrowed method': (one) => one instanceof Map && Map.prototype.has.call(one, 'tea'),
};

describe.each(Object.entries(PROBES))('%s behaves in a command as it does outside', (_, probe) => {
  it.each(Object.entries(VALUES))('for %s', (_name, create) => {
    class Probed extends StateMachine {
      readonly one = create(1);
      readonly other = create(2);
      runs = 0;

      @cmd run(): unknown {
        return [++this.runs, probe(this.one, this.other, create(1))];
      }
    }
    defineOperations(Probed, 'machine Probed\ncmd run(): unknown');
    expect(testMachine(new Probed()).run()).toEqual([1, probe(create(1), create(2), create(1))]);
  });
});
