/** When the leader runs an access rule again before it sends events. A real client never withholds its requests. */
import { type AccessRule, ref } from 'decoraft';
import { noopLogger, type Principal, VirtualClock } from 'decoraft/internal/base';
import { type Call, decodeEventRecords, machineId } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { entities } from 'decoraft/server';
import { expect, it, vi } from 'vitest';
import { EventDelivery } from '../../../../packages/decoraft/src/toolkit/host/node/event-delivery.js';
import { WorkScheduler } from '../../../../packages/decoraft/src/toolkit/rpc/work-scheduler.js';
import { createCall, GroupLog } from '../../../features/split/group-log.js';
import { defineUncompiled } from '../../../support/releases.js';
import { FullReplica } from '../../../support/replicas.js';
import { Dossier, Roster } from './generated/operations.js';

const ADA = { id: 'ada', roles: ['guest'] };
const ADA_AS_STAFF = { id: 'ada', roles: ['staff'] };
const DENIED = ['PermissionDenied'];
const WRITE = createCall('write', ['plan'], machineId('dossiers'));
const WINDOW_EVENTS = 4_096;

const setMembers = (...ids: string[]): Call => createCall('set', ['plan', ids], machineId('rosters'));

/** Ada is a member, and has subscribed as `subscriber`. She reads her stream as a guest. */
async function start(subscriber = ADA) {
  const rule = vi.fn<AccessRule<Dossier>>(
    ({ roles }, key) => roles.includes('staff') || ref(Roster, 'rosters', key).hasCaller(),
  );
  class Guarded extends Dossier {
    static override readonly access = rule;
  }
  defineUncompiled(Guarded);
  const replica = new FullReplica({ encode: encodeValue, decode: decodeValue });
  replica.register('dossiers', entities(Guarded));
  replica.register('rosters', entities(Roster));
  const log = new GroupLog('main', undefined, replica);
  const clock = new VirtualClock();
  const soon = queueMicrotask;
  const delivery = new EventDelivery(
    replica,
    { clock, soon, scheduler: new WorkScheduler(clock, soon) },
    noopLogger,
  );
  const backend = log.open();
  const session = log.open(subscriber);
  const run = (...calls: Call[]): void =>
    delivery.announce(log.append({ kind: 'command', origin: log.getOrigin(backend), calls }).notices ?? []);
  const subscribe = (principal: Principal, event: string): void => {
    const call = createCall(event, ['plan'], WRITE.machine);
    log.append({ kind: 'subscribe', origin: log.getOrigin(session), ...call }, principal);
  };
  run(setMembers('ada'), WRITE);
  subscribe(subscriber, 'onWritten');
  delivery.setLeading(true);
  const checkAccess = vi.fn(() => ADA);
  const stream = delivery.open({ session, positions: [] }, checkAccess);
  await stream.next();
  const read = async (): Promise<string[]> =>
    decodeEventRecords((await stream.next()).value!).map((record) =>
      record.kind === 'ended' ? record.code : record.kind,
    );
  const acknowledgeFirst = (): void => {
    const { id, seen, topic } = [...replica.subscriptions.ofSession(session)][0]!;
    delivery.acknowledge(session, [{ subscription: id, position: topic.at(seen)!.position }]);
  };
  /** Resolves after the turn in which the leader finds the subscribers of new events. */
  const passTurn = () => new Promise<void>((resolve) => soon(resolve));
  return { acknowledgeFirst, checkAccess, passTurn, read, rule, run, subscribe };
}

it('runs the rule and checks the roles once for each event of a waiting subscriber', async () => {
  const { checkAccess, read, rule, run } = await start();
  rule.mockClear();
  checkAccess.mockClear();
  for (let count = 1; count <= 3; count++) {
    const item = read();
    run(WRITE);
    expect(await item).toEqual(['event']);
    expect(rule).toHaveBeenCalledTimes(count);
    expect(checkAccess).toHaveBeenCalledTimes(count);
  }
  const item = read();
  run(setMembers(), WRITE);
  expect(await item).toEqual(DENIED);
});

it('refuses an event that a user only requests after its removal', async () => {
  const { passTurn, read, run } = await start();
  run(WRITE);
  await passTurn();
  run(setMembers());
  expect(await read()).toEqual(DENIED);
});

it.each(['alone', 'with a new event'])(
  'refuses an event that has waited for an acknowledgement, %s',
  { tags: 'slow' },
  async (way) => {
    const { acknowledgeFirst, passTurn, read, run } = await start();
    for (let count = 0; count < WINDOW_EVENTS; count += 256) run(...Array<Call>(256).fill(WRITE));
    for (let count = 0; count < WINDOW_EVENTS;) count += (await read()).length;
    const item = read();
    run(WRITE);
    await passTurn();
    if (way === 'with a new event') run(WRITE);
    run(setMembers());
    acknowledgeFirst();
    expect(await item).toEqual(DENIED);
  },
);

it('refuses an event that the rule has only allowed to another token of the user', async () => {
  const { read, run } = await start(ADA_AS_STAFF);
  const item = read();
  run(setMembers(), WRITE);
  expect(await item).toEqual(DENIED);
});

it('refuses that event even if the rule has admitted this token to a later one', async () => {
  const { read, run, subscribe } = await start(ADA_AS_STAFF);
  const item = read();
  run(setMembers(), WRITE, setMembers('ada'));
  subscribe(ADA, 'onWrittenForStaff');
  run(WRITE, setMembers());
  expect(await item).toEqual([...DENIED, ...DENIED]);
});
