import assert from 'node:assert';
import { isDeepStrictEqual } from 'node:util';
import { cmd, StateMachine } from 'decoraft';
import lodash from 'lodash';

export const VALUES: Readonly<Record<string, (count: number) => object>> = {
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

export const PROBES: Readonly<Record<string, Probe>> = {
  isDeepStrictEqual: compare(isDeepStrictEqual),
  'assert.deepStrictEqual': passes(assert.deepStrictEqual),
  'assert.deepEqual': passes(assert.deepEqual),
  'lodash.isEqual': compare(lodash.isEqual),
  'lodash.cloneDeep': (one) => lodash.cloneDeep(one),
  'lodash.merge': (one, other) => lodash.merge({}, { one }, { one: other }),
  'type checks of lodash': (one) => [lodash.isMap(one), lodash.isSet(one), lodash.isPlainObject(one)],
  'sizes of lodash': (one) => [lodash.size(one), lodash.isEmpty(one), lodash.toArray(one)],
  structuredClone: (one) => structuredClone(one),
  'Object.prototype.toString': (one) => Object.prototype.toString.call(one),
  instanceof: (one) => [one instanceof Map, one instanceof Set, Array.isArray(one), one.constructor.name],
  JSON: (one) => JSON.stringify(one),
  iteration: (one) => [Symbol.iterator in one && [...(one as Set<unknown>)], Object.entries(one)],
  'a borrowed method': (one) => one instanceof Map && Map.prototype.has.call(one, 'tea'),
};

export class Probed extends StateMachine {
  private one: unknown;
  private other: unknown;
  private runs = 0;

  @cmd fill(value: string): void {
    this.one = VALUES[value]!(1);
    this.other = VALUES[value]!(2);
  }

  @cmd run(probe: string, value: string): unknown {
    return [++this.runs, PROBES[probe]!(this.one as object, this.other as object, VALUES[value]!(1))];
  }
}
