import { cmd } from 'decoraft';
import { machineId } from 'decoraft/internal/protocol';
import { planRollback } from 'decoraft/internal/state-machine';
import { expect, it } from 'vitest';
import { createCall, GroupLog } from '../../../features/split/group-log.js';
import { defineRelease } from '../../../support/releases.js';
import { createReplica } from './chat-builds.js';
import { Till } from './tills.js';

class ClosedTill extends Till {
  @cmd({ roles: ['cashier'] }) override sell(): number {
    return super.sell();
  }
}
defineRelease(ClosedTill);

class OpenTill extends Till {
  @cmd({ roles: ['guest'] }) override sell(): number {
    return super.sell() + 1;
  }
}
defineRelease(OpenTill, ClosedTill);

it('a rollback closes a command of a single machine that the bad release has opened', () => {
  const first = new GroupLog('main', undefined, createReplica({ till: new ClosedTill() }));
  const replica = createReplica({ till: new OpenTill() });
  replica.restore(first.replica.snapshot());
  const log = new GroupLog('main', undefined, replica);
  const machines = planRollback(replica, {}).flatMap(({ definitions }) => definitions);
  log.append({ kind: 'agree-machines', onlyFirst: false, machines, replaces: [2] });

  const principal = { id: 'ada', roles: [] };
  const required: unknown[] = [];
  const checkAccess = (roles: unknown) => {
    required.push(roles);
    return principal;
  };
  replica.checker.admit(
    'cmd',
    createCall('sell', [], machineId('till')),
    Object.assign(checkAccess, { principal }),
  );
  expect(required).toEqual([['guest'], ['cashier']]);
});
