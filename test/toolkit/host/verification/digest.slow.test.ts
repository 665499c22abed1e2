import { cmd, event, ref, StateMachine, sub, table } from 'decoraft';
import {
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  machineId,
  operationId,
  type Proposal,
} from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { defineOperations, type Replica } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, it } from 'vitest';
import { EntityLog } from '../../state-machine/entities/entity-log.js';
import { defineRelease } from '../../../support/releases.js';
import { getRawInstance } from '../../../support/damage.js';
import { FullReplica } from '../../../support/replicas.js';

/** @param input Stands for anything that is not in the log. It is 0 on one replica, and 1 on the other. */
type Command = (self: Plain, input: number) => unknown;
type Damage = (self: Plain) => unknown;

let running: (self: Plain) => unknown;

class Plain extends StateMachine {
  any: unknown = undefined;
  list = [{ count: 0 }, { count: 0 }];
  record: Record<string, number> = { 0: 0, 1: 0 };
  map = new Map([0, 1].map((key) => [key, { count: 0 }]));
  set = new Set([{ count: 0 }, { count: 0 }]);
  frozen = Object.freeze([{ count: 0 }, { count: 0 }]);
  byObject = new Map(this.list.map((key) => [key, { count: 0 }]));
  document = { text: '' };
  date = new Date(5);
  bytes = new Uint8Array(2);
  rows = table<number, number>();

  @sub onChange = event<(key: number) => number>();

  @cmd run(): unknown {
    return running(this);
  }

  @cmd receive(value: number): void {
    for (let key = 0; key < 600; key++) this.map.set(key, { count: key === 300 ? value : 0 });
  }

  remind(delayMs: number, value: number): void {
    this.schedule(delayMs, 'receive', value);
  }

  post(key: string, value: number): void {
    this.send(Plain, 'receivers', key).receive(value);
  }
}

defineOperations(
  Plain,
  'machine Plain\ncmd run(): unknown\ncmd receive(value: number): void\nsub onChange(key: number): number\n',
);

/** Runs the command on an instance that exists already, and returns the digest. */
function getDigest(
  machine: StateMachine,
  args: readonly string[],
  command: Command,
  input: number,
  damage?: Damage,
): Replica['digest'] {
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('subject', machine);
  replica.register('receivers', entities(Plain));
  const apply = (proposal: Proposal) =>
    replica.apply({
      index: replica.appliedIndex + 1,
      term: 1,
      data: encodeTimestampedProposal(1, encodeProposal(proposal)),
    });
  apply(replica.upgrades.createFirstProposal());
  const session = getOpenedSession(apply({ kind: 'open-session', timeoutMs: 1_000 }), decodeValue);
  const calls = [{ machine: machineId('subject'), operation: operationId('run'), args: encodeValue(args) }];
  const run = (sequence: number) =>
    apply({ kind: 'command', origin: { session, sequence, acknowledged: 0 }, calls });
  running = () => undefined;
  expect(run(1).outcome).toMatchObject({ kind: 'value' });
  running = (self) => command(self, input);
  damage?.(getRawInstance(replica, 'subject', args[0]) as Plain);
  run(2);
  return replica.digest;
}

function fail(message: string, code?: string): never {
  throw Object.assign(new Error(message), { code });
}

const LONG = 'x'.repeat(2 ** 23);

const DIFFERENT: Record<string, Command> = {
  'a result': (_, input) => input,
  'an outcome': (_, input) => void (input && fail('no')),
  'the code of an error': (_, input) => fail('no', `E${input}`),
  'an event without subscribers': (self, input) => self.onChange(1).notify(input),
  'the parameter of an event': (self, input) => self.onChange(input).notify(1),
  'the delay of a timer': (self, input) => self.remind(100 + input, 1),
  'the argument of a timer': (self, input) => self.remind(100, input),
  'the receiver of a message': (self, input) => self.post(`key${input}`, 1),
  'a row': (self, input) => self.rows.set(1, input),
  'the key of a row': (self, input) => self.rows.set(input, 1),
  'a field': (self, input) => void (self.any = input),
  'a property': (self, input) => void (self.record[0] = input),
  'the type of a field': (self, input) => void (self.any = input ? '1' : 1),
  'the last bit of a number': (self, input) => void (self.any = 1 + input * Number.EPSILON),
  'a part of a new object': (self, input) =>
    void (self.any = { a: [new Map([[1, new Set([`x${input}`])]])] }),
  'a part of a frozen object': (self, input) => void (self.any = Object.freeze([Object.freeze({ input })])),
  'a change of a new object after it was stored': (self, input) => {
    const added = { count: 0 };
    self.list.push(added);
    added.count = input;
  },
  'the choice of an element': (self, input) => void (self.list[input]!.count = 1),
  'the choice of an entry': (self, input) => void ([...self.map.values()][input]!.count = 1),
  'the choice of a member': (self, input) => void ([...self.set][input]!.count = 1),
  'a reference to an existing object': (self, input) => void (self.any = self.list[input]),
  'the choice in a frozen array': (self, input) => void (self.frozen[input]!.count = 1),
  'the end of a string that grows in many steps': (self, input) => {
    // Hashing each version would take many minutes.
    for (let line = 0; line < 20_000; line++) self.document.text += 'x'.repeat(100);
    self.document.text += input;
  },
  'a string between two long ones': (self, input) => void (self.any = [LONG, `id ${input}`, LONG]),
  'a string between two long ones, without an undo log': (self, input) => {
    self.any = [LONG, `id ${input}`, LONG];
    Object.freeze(self.record);
  },
  'a named property of an array': (self, input) => void (self.any = Object.assign([1], { input })),
  'the choice by a key that is an object': (self, input) =>
    void (self.byObject.get(self.list[input]!)!.count = 1),
  'a write deep in another entity': (_, input) => ref(Plain, 'receivers', 'other').receive(input),
  'a deleted property': (self, input) => void delete self.record[input],
  'a deleted entry': (self, input) => void self.map.delete(input),
  'a cleared map': (self, input) => void (input && self.map.clear()),
  'a splice': (self, input) => void self.list.splice(input, 0, { count: 7 }),
  'a date that changes in place': (self, input) => void self.date.setTime(input),
  'bytes that change in place': (self, input) => void (self.bytes[input] = 1),
  'a write without an undo log': (self, input) => void Object.freeze(Object.assign(self.record, { input })),
};

const HARMLESS: Record<string, Command> = {
  'the text of an error': (_, input) => fail(`text ${input}`),
  'a write before an error': (self, input) => fail(String((self.any = input))),
  'the bits of a NaN': (self, input) =>
    (self.any = new Float32Array(Uint32Array.of(0x7fc00000 + input).buffer)),
  'a read': (self, input) => void self.list[input]!.count,
};

const DAMAGES: Record<string, Damage> = {
  'a field': (self) => (self.any = 1),
  'a property': (self) => (self.document.text = '?'),
  'an element': (self) => (self.list[1]!.count = 1),
  'the length of an array': (self) => self.list.pop(),
  'a value of a map': (self) => (self.map.get(1)!.count = 1),
  'a key of a map': (self) => self.map.set(2, { count: 0 }).delete(1),
  'a member of a set': (self) => ([...self.set][1]!.count = 1),
  'a date': (self) => self.date.setTime(6),
  bytes: (self) => (self.bytes[1] = 1),
};

const readAll = ({ any, bytes, date, document, list, map, record, rows, set }: Plain): string =>
  JSON.stringify([any, bytes, date, document, list, [...map], map.has(0), record, rows.get(1), [...set]]);

describe.each<[string, () => StateMachine, string[]]>([
  ['a single machine', () => new Plain(), []],
  ['an entity', () => entities(Plain), ['key']],
])('the digest of %s', (_, create, args) => {
  const countDigests = (command: Command): number =>
    new Set([0, 0, 1].map((input) => getDigest(create(), args, command, input).value)).size;

  it.each(Object.entries(DIFFERENT))('covers %s', (_name, command) => {
    expect(countDigests(command)).toBe(2);
  });

  it.each(Object.entries({ ...DIFFERENT, ...HARMLESS }))('does not take %s for damage', (_name, command) => {
    const readBack: Command = (self, input) => [command(self, input) === 0, readAll(self)];
    const [one, other] = [0, 1].map((input) => getDigest(create(), args, readBack, input).reads);
    expect(one!.findConflict([...other!.list(0)])).toBeUndefined();
  });

  it.each(Object.entries(DAMAGES))('shows that a command has read damage in %s', (_name, damage) => {
    const [one, other] = [undefined, damage].map((each) => getDigest(create(), args, readAll, 0, each).reads);
    expect(one!.findConflict([...other!.list(0)])).toBeDefined();
  });

  it.each(Object.entries(HARMLESS))('ignores %s', (_name, command) => {
    expect(countDigests(command)).toBe(1);
  });
});

it('the digest covers the initial value of a field that a release adds', () => {
  const digests = [0, 0, 1].map((input) => {
    class First extends Plain {}
    class Second extends First {
      added = input;
    }
    defineRelease(First);
    defineRelease(Second, First);
    const log = new EntityLog(Second);
    log.deploy(First);
    log.deploy(Second);
    return log.replica.digest.value;
  });
  expect(new Set(digests).size).toBe(2);
});

it('a constructor that differs is not taken for damage', () => {
  let count = 0;
  class Numbered extends Plain {
    override any = ++count;
  }
  defineOperations(
    Numbered,
    'machine Plain\ncmd run(): unknown\ncmd receive(value: number): void\nsub onChange(key: number): number\n',
  );
  const [one, other] = [0, 1].map(() => getDigest(entities(Numbered), ['key'], readAll, 0));
  expect(one!.value).not.toBe(other!.value);
  expect(one!.reads.findConflict([...other!.reads.list(0)])).toBeUndefined();
});
