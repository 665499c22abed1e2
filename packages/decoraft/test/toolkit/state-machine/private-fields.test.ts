import { describe, expect, it } from 'vitest';
import { ActiveReplica } from '../../../../../test/support/active-replica.js';
import { defineOperations, StateMachine } from '../../../src/toolkit/state-machine/index.js';
import { jsonCodec, createTable } from './fixtures.js';

type MachineClass = new () => StateMachine;

function register(machine: MachineClass): void {
  defineOperations(machine, createTable('Things', {}));
  new ActiveReplica(jsonCodec).register('things', new machine());
}

/** Evaluates a class from its source, as an engine without our compiler would see it. */
function evaluateClass(body: string, head = 'class Things extends StateMachine'): MachineClass {
  const helpers = `const [_hidden, _Things_hidden] = [new WeakMap(), new WeakMap()];
    const _Things_instances = new WeakSet();
    const [__privateAdd, _classPrivateFieldInitSpec, _class_private_field_init] = Array(3).fill(
      (instance, store, value) => (store.add ?? store.set).call(store, instance, value));`;
  // Private fields are detected in the source text, so the test has to evaluate source text.
  // oxlint-disable-next-line no-implied-eval, no-new-func, typescript/no-implied-eval
  return new Function('StateMachine', `${helpers} return ${head} {${body}};`)(StateMachine) as MachineClass;
}

const USE = 'use() { return this.#hidden; }';

const expectRejected = (machine: MachineClass, field = '#hidden') =>
  expect(() => register(machine)).toThrow(
    `InvalidArgument: Things.${field} cannot be stored in snapshots or rolled back: write \`private ${field.slice(1)}\``,
  );

describe('a field that only its class can access is rejected at registration', () => {
  it('with the names of class and field', () => {
    class Things extends StateMachine {
      readonly #hidden = new Map<string, string>();
      get size(): number {
        return this.#hidden.size;
      }
    }
    expectRejected(Things);
  });

  it('in a base class', () => {
    const base = evaluateClass(`${USE} #hidden = 1`);
    class Things extends base {}
    expectRejected(Things);
  });

  it.each<[string, string]>([
    ['without a value', '#hidden; other = 1'],
    ['before the end', 'other = 1; #hidden'],
    ['without a semicolon', '\n  #hidden // A comment.\n  other = 1'],
    ['that holds a function', '#hidden = () => 1; act() { this.#hidden(); }'],
    ['after a comment', '// #hidden() is not static\n#hidden = 1'],
  ])('%s', (_, body) => {
    expectRejected(evaluateClass(`${USE} ${body}`));
  });

  it.each<[string, string]>([
    ['as minified', '#hidden=1;use(){this.#hidden++}'],
    ['in a nested class', `act() { return class { #hidden = 1; ${USE} }; }`],
    ['as compiled by TypeScript', 'constructor() { super(); _Things_hidden.set(this, new Map()); }'],
    ['as compiled by esbuild', 'constructor() { super(); __privateAdd(this, _hidden, new Map()); }'],
    ['as compiled by Babel', 'constructor() { super(); _classPrivateFieldInitSpec(this, _hidden, 1); }'],
    [
      'as compiled by swc',
      'constructor() { super(); _class_private_field_init(this, _hidden, { value: 1 }); }',
    ],
  ])('%s', (_, body) => {
    expectRejected(evaluateClass(body));
  });

  it('in a class that extends a computed expression', () => {
    expectRejected(
      evaluateClass(
        `${USE} #hidden = 1`,
        'class Things extends ((base, { a }) => base)(StateMachine, { a: {} })',
      ),
    );
  });
});

describe('private members that hold no state are allowed', () => {
  it.each<[string, string]>([
    ['methods', '#helper() { return 1; } act() { return this.#helper(); }'],
    ['asynchronous methods and generators', 'async #wait() {} *#list() {} async *#stream() {}'],
    ['accessors', 'get #size() { return 1; } set #size(value) {} other = this.#size'],
    ['static members', 'static #count = 0; static { Things.#count; }'],
    ['the `in` check for a private name', '#helper() {} isOwn = #helper in this'],
    [
      'names in strings',
      'a = "#hidden = 1"; b = `#hidden = 1`; c = /#hidden/.test("#hidden"); /* #hidden = 1 */',
    ],
    ['names in comments', '#helper() {} act() { this.#helper(); } // this.#old = 1; see #helper\n'],
    ['methods as compiled by esbuild', 'constructor() { super(); __privateAdd(this, _Things_instances); }'],
    ['methods as compiled by TypeScript', 'constructor() { super(); _Things_instances.add(this); }'],
  ])('%s', (_, body) => {
    expect(() => register(evaluateClass(body))).not.toThrow();
  });
});
