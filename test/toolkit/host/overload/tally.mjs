/**
 * Records the numbers received from each client, to check that each was applied once. Plain JavaScript, so
 * that node and client processes start without a build step.
 */
import { stableHash } from 'decoraft/internal/base';
import { cmd, qry, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';

export class Tally extends StateMachine {
  numbers = new Map();
  twice = 0;
  /** Length of the last padding, so that the state depends on it. */
  last = '';

  /** @returns How many numbers of this client were recorded. */
  add(client, number, padding) {
    const taken = this.numbers.get(client) ?? new Set();
    if (taken.has(number)) this.twice += 1;
    taken.add(number);
    this.numbers.set(client, taken);
    this.last = padding;
    return taken.size;
  }

  /**
   * Returns which of these numbers are missing for a client, and how many numbers of any client were recorded
   * twice.
   */
  missing(client, numbers) {
    const taken = this.numbers.get(client) ?? new Set();
    return { missing: numbers.filter((number) => !taken.has(number)), twice: this.twice };
  }

  /** Returns a text of this length, for slow readers. */
  text(length) {
    return 'x'.repeat(length);
  }
}

const OPERATIONS = {
  add: ['cmd', ['client', 'string'], ['number', 'number'], ['padding', 'string']],
  missing: ['qry', ['client', 'string'], ['numbers', 'unknown']],
  text: ['qry', ['length', 'number']],
};

for (const [name, [kind]] of Object.entries(OPERATIONS)) {
  const tag = kind === 'cmd' ? cmd : qry;
  tag(Tally.prototype, name, Object.getOwnPropertyDescriptor(Tally.prototype, name));
}

defineOperations(Tally, {
  format: 1,
  machine: 'Tally',
  types: {},
  operations: Object.entries(OPERATIONS).map(([name, [kind, ...parameters]]) => ({
    id: stableHash(name),
    name,
    kind,
    parameters: parameters.map(([parameter, type]) => ({
      name: parameter,
      schema: { kind: type },
      optional: false,
    })),
    result: { kind: 'unknown' },
  })),
});

/** Calls the machine like a generated client. */
export function createCall(name, ...args) {
  return { machine: 'tally', operation: stableHash(name), name, args };
}
