/** The steps that follow the method of a command, in their order. Each only reads its {@link Command}. */
import { rethrowFault } from '../../base/index.js';
import { createLeaseError } from '../../protocol/index.js';
import { createFieldsContext } from '../fields/structured-clone.js';
import { findRealm, runInContext } from '../realm/realm.js';
import { createGetterSources } from '../realm/sources.js';
import { isHook } from '../entry/delivery.js';
import type { NewEvent } from '../events/event-sink.js';
import { demand, findObstacle } from '../quotas/obstacles.js';
import { assertCommandFits } from '../quotas/pieces.js';
import type { Command, InstanceChange } from './command.js';
import { assertNoLostChanges } from './lost-changes.js';
import { commitRecord } from './records.js';

/** Checks that the group has room for the timers, messages and events. The method cannot catch these errors. */
export function checkOutput(command: Command): void {
  const { events, first, instances } = command;
  // A user above its quota must be able to destroy an entity, even if that notifies another.
  if (!first.isDestroyed) command.shortage ??= command.debt;
  const error = findObstacle(command);
  if (error) throw error;
  if (events.length === 0) return;
  for (const source of new Map(instances.map(({ machine }) => [machine.id, machine])).values())
    demand(command, () => assertRoomForEvents(command, source, events));
}

/**
 * @param events Missing before the method has run.
 * @throws ShortageError If a receiver of events, such as a named subscription, has no room.
 */
export function assertRoomForEvents(
  { cause, group, operation }: Command,
  source: InstanceChange['machine'],
  events?: readonly NewEvent[],
): void {
  if (isHook(cause)) return;
  for (const sink of group.features.sinks)
    if (sink.isActive) sink.assertRoom(source, operation.name, events, cause !== 'client');
}

/** Does all that can still fail. Must run in the realm of the first instance. */
export function prepare(command: Command): void {
  const { first, instances } = command;
  for (const change of instances) {
    if (change === first) prepareFields(change);
    else prepareInOwnRealm(change);
  }
  // A getter of a stored object may have read the session.
  if (command.needsLease) throw createLeaseError();
  assertNoLostChanges(command);
  checkCharges(command);
  command.rows.assertUnique();
}

/** Checks that the user has room for the changes of all entities, and for the command as a whole. */
function checkCharges(command: Command): void {
  const { instances, principal, result, totals } = command;
  for (const { fields, isDestroyed, record } of instances)
    if (!isDestroyed) record?.charge?.verify(record.entries, totals, fields.log);
  if (!principal?.quotas) return;
  const addedBytes = Math.max(0, totals.storedBytes) + Math.max(0, totals.machineBytes);
  assertCommandFits(command, addedBytes + totals.eventBytes + result.length);
}

function prepareFields({ command: { totals }, fields, meter, operation, tables }: InstanceChange): void {
  if (!fields.log?.isAborted) meter?.measure(fields.log);
  // An invalid value is refused before the quota is checked, so that the error is the same with and without an undo log.
  fields.prepare(operation.name);
  if (!meter) return;
  const rowBytes = tables?.addedBytes ?? 0;
  totals.machineBytes += meter.verify(rowBytes);
  // The deleted rows may belong to other users.
  totals.storedBytes += Math.max(0, rowBytes);
}

/** Storing an object runs its getters. */
function prepareInOwnRealm(change: InstanceChange): void {
  const { command, machine, operation } = change;
  const sources = createGetterSources(command.time);
  const context = createFieldsContext(findRealm(machine.instance), sources, operation.where);
  runInContext(context, () => prepareFields(change));
}

/** Makes the fields of an instance final. Must follow {@link prepare}. */
export function finishFields(change: InstanceChange): void {
  const { fields, group, record } = change;
  rethrowFault();
  fields.commit();
  change.hasFinalFields = true;
  // The store adds all new fields to the digest.
  if (!record?.hasNewFields) fields.addChangesTo(group.calls.digest.running);
}

/** Restores the fields of all instances. Nothing else has been stored. */
export function rollBack({ instances }: Command): void {
  for (const { fields, hasFinalFields } of instances) if (!hasFinalFields) fields.rollBack();
}

/** Stores all changes. Runs no code of the user and checks nothing, so it cannot end halfway. */
export function commit(command: Command): void {
  command.rows.commit();
  for (const change of command.instances) {
    const { meter, record, requests, tables } = change;
    meter?.commit(tables?.addedBytes ?? 0);
    record?.stored.beforeCommit?.();
    requests?.commit();
    if (record) commitRecord(change, record);
  }
  for (const { requests } of command.instances) requests?.post();
  command.ordinals.next += command.eventCount;
  addToDigest(command);
}

/** Fields and rows are added where they are stored. */
function addToDigest({ eventDigest, group, instances, result }: Command): void {
  const digest = group.calls.digest.running.addBytes(result);
  if (eventDigest) digest.addWord(eventDigest.value);
  for (const { isDestroyed, newOwner, requests } of instances) {
    digest.addWord(Number(isDestroyed));
    if (newOwner !== undefined) digest.addText(newOwner);
    requests?.addRequestsTo(digest);
  }
}

/** Checks the subscribers of the changed entities, and then publishes. Must follow the call that has committed. */
export function announce(command: Command): void {
  const { calls, features } = command.group;
  const { guard } = features;
  // Only entities have subscribers to check.
  if (command.instances.length === 1 && !command.first.record) return publish(command);
  const guarded = command.instances.filter(
    ({ machine, record }) => record && guard?.hasSubscribersToCheck(machine),
  );
  // The command has succeeded, so a fault of an access rule must not fail it. The events follow the last check.
  for (const changed of guarded)
    calls.addStep(() => {
      guard!.changed(changed.machine);
      if (changed === guarded.at(-1)) publish(command);
    });
  if (guarded.length === 0) publish(command);
}

/** Publishes the events, and removes the rest of the destroyed instances. */
function publish({ cleanup, events, first, group, index, instances, time }: Command): void {
  const { effects, features, messages, subscriptions, tables } = group;
  const { machine } = first;
  for (const { isDestroyed, machine: changed } of instances) {
    if (!isDestroyed) continue;
    messages.cancelTimers({ machine: changed.id, key: changed.key });
    tables.destroy(changed);
  }
  // The letters of this instance may wait for a quota that no longer applies to them.
  if (cleanup === 'begins') messages.wake({ machine: machine.id, key: machine.key });
  for (const event of events) {
    const at = { index, ordinal: event.ordinal };
    effects.addNotices(subscriptions.publish(event.key, at, event.value));
    for (const sink of features.sinks) if (sink.isActive) effects.addNotices(sink.publish(event, at, time));
  }
}
