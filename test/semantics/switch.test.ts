import { Workflows } from 'decoraft/internal/features/workflows';
import { machineId, SEMANTICS_MACHINE } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import { expect, it } from 'vitest';
import { createCall, GroupLog } from '../features/split/group-log.js';
import { listVersions } from '../support/releases.js';
import { createFlow, defineFlow } from '../features/workflows/flows.js';
import { Flow, type Gateway } from '../features/workflows/generated/operations.js';
import { FullReplica } from '../support/replicas.js';
import { addVersion, CURRENT, NEXT } from './next-version.js';

const FLOWS = machineId('flows');

/** Starts on the current semantics, although the build has the next. */
class SwitchingLog extends GroupLog {
  override activate(): void {
    this.switchTo(CURRENT.version);
  }

  switchTo(version: number): void {
    const machines = listVersions(this.replica).filter(
      (own) => own.machine !== SEMANTICS_MACHINE || own.version === version,
    );
    this.append({ kind: 'agree-machines', onlyFirst: false, machines });
  }
}

it('a child run returns a result that only the semantics of its journal allow', () => {
  using _ = addVersion({ ...NEXT, messages: { ...CURRENT.messages, maxReplyBytes: 1_000 } });
  const Family = defineFlow(function* (length) {
    if (length === 0) return yield* this.child(Flow, 'flows', 'child').run(2_000);
    return (yield* this.receive(this.approve)).repeat(length);
  });
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('flows', entities(Family));
  const log = new SwitchingLog('main', undefined, replica);
  const session = log.open();
  log.command(session, createCall('start', ['parent', 0], FLOWS));
  log.switchTo(NEXT.version);
  log.command(session, createCall('approve', ['child', 'x'], FLOWS));
  expect(replica.semantics.version).toBe(NEXT.version);
  for (const id of ['child', 'parent'])
    expect(replica.get(Workflows).findJournal(FLOWS, id)?.status).toMatchObject({ state: 'completed' });
});

it('a service step has the limit of its journal, and not that of the newest version', async () => {
  const card = 'x'.repeat(2_000);
  const { run, test } = createFlow(function* () {
    return yield* this.service<Gateway>('gateway').charge(1, card);
  });
  using _ = addVersion({ ...NEXT, messages: { ...CURRENT.messages, maxReplyBytes: 1_000 } });
  run.start(0);
  await test.$advanceAsync();
  expect(run.status()).toMatchObject({ state: 'completed' });
});

it('a group skips a version, and its split waits until the child has switched too', () => {
  const version = NEXT.version + 1;
  using _ = addVersion(NEXT);
  addVersion({ ...NEXT, version });
  const parent = new SwitchingLog();
  const child = new SwitchingLog('chat--2', parent);
  parent.startSplit(child);
  parent.switchTo(version);
  expect(() => parent.finishSplit(child)).toThrow('the split does not finish');
  child.switchTo(version);
  parent.finishSplit(child);
  expect(child.replica.semantics.version).toBe(version);
});
