import { cmd, qry, StateMachine } from 'decoraft';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { AuthenticatedCaller } from 'decoraft/internal/rpc/server';
import { defineOperations } from 'decoraft/internal/state-machine';
import { createSecret, entities, startNode } from 'decoraft/server';
import { testMachine } from 'decoraft/testing';
import { expect, it } from 'vitest';
import { createCall, GroupLog } from '../../../features/split/group-log.js';
import { freePeers } from '../../../support/node-process.js';
import { defineMigration } from '../../../support/releases.js';
import { MachineProject } from '../../../codegen/types/machine-project.js';
import { FullReplica } from '../../../support/replicas.js';

const principal = { id: 'ada', roles: [] };

function define(statics: object) {
  class Note extends StateMachine {
    @cmd write(): void {}

    @qry when(): number {
      return this.context.time;
    }
  }
  defineOperations(Note, '\nmachine Note\nqry when(): number\ncmd write(): void\n');
  return Object.assign(Note, statics);
}

const throwSecret = (): never => {
  throw new Error('a secret');
};

it.each([
  [{ roles: ['*'] }, 'Note.access is missing'],
  [{ access: 'owners' }, 'Note.access is "owners"'],
  [{ access: 'everybody' }, 'declares no roles'],
  [{ access: 'owner', roles: ['clerk'] }, 'needs the role clerk'],
  [{ access: () => 'yes' }, 'has refused it'],
  [{ access: async () => true }, 'has refused it'],
  [{ access: throwSecret }, /has thrown; make it return true or false$/],
])('%o admits no user: %s', (statics, message) => {
  expect(() =>
    testMachine(entities(define(statics)), { principal })
      .get('ada')
      .write(),
  ).toThrow(message);
});

it("a node names the methods that 'everybody' leaves closed", async () => {
  const share = (roles?: readonly string[]) => entities(define({ access: 'everybody', roles }));
  const logged: string[] = [];
  const node = await startNode({
    id: 'a',
    peers: await freePeers(['a']),
    dataDir: ':memory:',
    secret: createSecret(),
    machines: { forgotten: share(), half: share(), open: share(['*']), closed: share([]) },
    roles: { 'half.write': ['editor'] },
    logger: { log: (_level, message) => logged.push(message) },
  });
  await node.close();
  expect(logged.filter((message) => message.includes('everybody')).toSorted()).toEqual([
    expect.stringMatching(/^forgotten .*: when, write; add .*roles = \['\*'\]/),
    expect.stringMatching(/^half .*: when; add/),
  ]);
});

it('refuses access on a single machine, which would be open to all', () => {
  expect(() => testMachine(new (define({ access: 'owner' }))())).toThrow(
    'register the class with entities(Note)',
  );
});

it.each(['a\nb', '\0', '\u001b[2J', '\u009b'])('refuses the key %j', (key) => {
  expect(() =>
    testMachine(entities(define({})))
      .get(key)
      .write(),
  ).toThrow('without control characters');
});

it.each([{}, { roles: ['*'] }, { access: 'everybody', roles: ['clerk'] }])(
  'a release with a rule opens nothing while the group still runs %j',
  (statics) => {
    const next = Object.assign(class Next extends define(statics) {}, { roles: ['*'], access: () => true });
    defineMigration(next, Object.getPrototypeOf(next));
    const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
    replica.register('rooms', entities(next));
    const log = new GroupLog('chat', undefined, replica);
    const caller = new AuthenticatedCaller(
      { principal, node: undefined, expiresAtMs: Infinity },
      { rules: {}, log() {} },
    );
    const admit = () =>
      replica.checker.admit('cmd', createCall('write', ['bob']), caller.checkAccess.bind(caller));
    expect(admit).toThrow('PermissionDenied');
    log.activate(2);
    expect(admit).not.toThrow();
  },
);

it('reports a rule that changes the state', () => {
  const access = (_caller: unknown, _key: string, note: object) => Reflect.set(note, 'isSeen', true);
  const note = testMachine(entities(define({ access })), { principal }).get('ada');
  expect(() => note.when()).toThrow('only a command may change this.isSeen');
});

it('gives a query no other part of the context', () => {
  expect(() => testMachine(new (define({}))()).when()).toThrow('a query has only the principal');
});

it('checks and fingerprints a rule with the methods that it calls', { tags: 'slow' }, () => {
  const project = new MachineProject();
  const generate = (rule: string, helper: string) =>
    project.generate(`export class Room extends StateMachine {
      static override readonly access = (_caller: unknown, _key: string, room: Room) => ${rule};
      private count = 0;
      private isOpen() { return ${helper}; }
      @cmd enter() {}
    }`);
  const [one, other] = ['this.count < 1', 'this.count < 2'].map(
    (helper) => generate('room.isOpen()', helper).builds[0]!.code.fingerprint,
  );
  expect(one).not.toEqual(other);
  const { problems } = generate('room.isOpen()', 'Date.now() > this.count++');
  for (const text of ['Date.now', 'this.count++'])
    expect(problems.map(({ message }) => message).join()).toContain(text);
});
