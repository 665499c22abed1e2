import { machineId, SEMANTICS_MACHINE } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { DEFAULT_QUOTAS } from 'decoraft/internal/rpc/server';
import { Replica } from 'decoraft/internal/state-machine';
import { expect, it } from 'vitest';
import {
  createMatcher,
  scanEntities,
} from '../../../packages/decoraft/src/state-machine/features/erasure/search.js';
import { createCall, GroupLog } from '../split/group-log.js';
import { listVersions } from '../../support/releases.js';
import { createClubs } from './code.js';

const ADA = { id: 'ada', roles: [], quotas: DEFAULT_QUOTAS };

/** Starts with the semantics of rc.2. */
class OldLog extends GroupLog {
  override activate(version: number): void {
    const machines = listVersions(this.replica).map((one) =>
      one.machine === SEMANTICS_MACHINE ? { ...one, version: Math.max(6, version) } : one,
    );
    this.append({ kind: 'agree-machines', onlyFirst: false, machines });
  }

  run(machine: string, method: string, ...args: unknown[]): void {
    const origin = { session: this.open(ADA), sequence: 1, acknowledged: 0 };
    this.append({ kind: 'command', origin, calls: [createCall(method, args, machineId(machine))] }, ADA);
  }
}

it('data of rc.2 is shared unless its class declares the owner, and its clocks leave their users', () => {
  const replica = new Replica({ encode: encodeValue, decode: decodeValue });
  for (const [name, machine] of Object.entries(createClubs())) replica.register(name, machine);
  const log = new OldLog('main', undefined, replica);
  log.run('patrons', 'order', 'ada', 'old', 'card');
  log.run('clubs', 'open', 'old', 9, 0, 'timer');
  expect(() => log.run('clubs', 'passTo', 'old', 'ada')).toThrow('finish the upgrade');
  expect(Buffer.from(replica.snapshot()).includes('decoraft:timer')).toBe(false);

  log.activate(7);
  log.run('patrons', 'order', 'ada', 'new', 'card');
  replica.restore(replica.snapshot());
  expect(Buffer.from(replica.snapshot()).includes('decoraft:timer')).toBe(true);
  const matcher = { ...createMatcher({ principals: ['ada'], entities: [] }), includesCreated: true };
  const { findings } = scanEntities(replica, matcher, undefined);
  expect(Object.fromEntries(findings.map(({ key, name, relation }) => [`${name}/${key}`, relation]))).toEqual(
    {
      'patrons/ada': 'owned',
      'bills/new': 'owned',
      'bills/old': 'shared',
      'clubs/old': 'shared',
    },
  );
});
