import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { scaled } from '../../../../../test/support/seeds.js';
import type {
  JoinResponse,
  MemberRecord,
  MembershipChange,
  MembershipChanges,
  MembershipView,
} from '../../../src/features/membership/index.js';
import {
  applyChange,
  createState,
  getMembershipView,
} from '../../../src/features/membership/registry/membership-state.js';
import type { SubscriptionId } from '../../../src/toolkit/protocol/index.js';
import { RegistryLog } from './support/registry-log.js';

interface ModelMember {
  isOnline: boolean;
  incarnation: number;
  groups: string[];
}

/** A naive membership: searches the list of joins for the members of a group. */
class Model {
  readonly members = new Map<string, ModelMember>();
  readonly groups = new Set<string>();
  readonly leaders = new Map<string, string>();
  /** By group: the former leader that has not confirmed its loss. */
  readonly deposed = new Map<string, string>();
  /** The IDs whose processes get no further lease. */
  readonly revoked = new Map<string, 'replaced' | 'removed'>();
  /** All memberships in groups, in the order of joining. */
  readonly joined: { readonly group: string; readonly id: string }[] = [];

  getMembers(group: string): readonly string[] {
    return this.joined.filter((one) => one.group === group).map(({ id }) => id);
  }

  joinGroup(id: string, group: string): void {
    this.groups.add(group);
    if (this.getMembers(group).includes(id)) return;
    this.joined.push({ group, id });
    this.members.get(id)?.groups.push(group);
    this.electLeaders();
  }

  leaveGroup(id: string, group: string): void {
    const at = this.joined.findIndex((one) => one.group === group && one.id === id);
    if (at < 0) return;
    if (this.leaders.get(group) === id) this.deposed.set(group, id);
    this.joined.splice(at, 1);
    const member = this.members.get(id);
    if (member) member.groups = member.groups.filter((other) => other !== group);
    this.electLeaders();
  }

  setOnline(id: string, isOnline: boolean): void {
    const member = this.members.get(id);
    if (member) member.isOnline = isOnline;
    if (!isOnline) this.confirm(id);
    this.electLeaders();
    if (!isOnline && this.revoked.get(id) === 'removed') this.remove(id);
  }

  remove(id: string): void {
    for (const group of this.members.get(id)?.groups ?? []) this.leaveGroup(id, group);
    this.members.delete(id);
    this.confirm(id);
  }

  confirm(id: string): void {
    for (const [group, former] of this.deposed) if (former === id) this.deposed.delete(group);
    this.electLeaders();
  }

  /** Keeps leaders that are online; otherwise elects the online member with the smallest ID. */
  electLeaders(): void {
    for (const group of this.groups) {
      const online = this.getMembers(group).filter((id) => this.members.get(id)?.isOnline);
      const leader = this.leaders.get(group);
      if (leader !== undefined && online.includes(leader)) continue;
      const [smallest] = online.toSorted();
      if (smallest === undefined || this.deposed.has(group)) this.leaders.delete(group);
      else this.leaders.set(group, smallest);
    }
  }

  get shape(): unknown {
    const groups = [...this.groups].toSorted().map((name) => ({
      name,
      members: this.getMembers(name),
      leader: this.leaders.get(name),
    }));
    const ids = [...this.members.keys()].toSorted();
    return { members: ids.map((id) => ({ id, ...this.members.get(id) })), groups };
  }
}

function getShape({ groups, members }: MembershipView): unknown {
  return {
    members: members.map(({ groups: own, id, incarnation, isOnline }) => ({
      id,
      isOnline,
      incarnation,
      groups: own,
    })),
    groups: groups.map(({ leader, members: ids, name }) => ({ name, members: ids, leader })),
  };
}

const IDS = ['a', 'b', 'c', 'd'] as const;
const GROUPS = ['x', 'y', 'z'] as const;
const id = fc.constantFrom(...IDS);
const group = fc.constantFrom(...GROUPS);
const anyStep = fc.oneof(
  fc.record({ kind: fc.constant('join' as const), id, groups: fc.uniqueArray(group) }),
  fc.record({ kind: fc.constantFrom('leave' as const, 'silent' as const, 'returned' as const), id }),
  fc.record({ kind: fc.constantFrom('close' as const, 'resign' as const, 'confirm' as const), id }),
  fc.record({ kind: fc.constantFrom('joinGroup' as const, 'leaveGroup' as const), id, group }),
  fc.record({ kind: fc.constantFrom('createGroup' as const, 'deleteGroup' as const), group }),
  // Starts a new term, or replaces a replica.
  fc.record({ kind: fc.constantFrom('term' as const, 'restart' as const) }),
);
type Step = typeof anyStep extends fc.Arbitrary<infer Value> ? Value : never;

/** Performs one step on both the machine and the model. */
function performStep(step: Step, log: RegistryLog, model: Model): void {
  const member = 'id' in step ? model.members.get(step.id) : undefined;
  switch (step.kind) {
    case 'join': {
      const groups: readonly string[] = step.groups;
      const request = { id: step.id, address: 'here:1', metadata: {}, groups, timeoutMs: 1_000 };
      const response = log.command('join', request) as JoinResponse;
      expect(response.kind).toBe(member?.isOnline ? 'waiting' : 'joined');
      if (response.kind !== 'joined') return void model.revoked.set(step.id, 'replaced');
      const { incarnation } = response.member;
      expect(incarnation).toBeGreaterThan(member?.incarnation ?? 0);
      model.revoked.delete(step.id);
      if (member) {
        const left = member.groups.filter((old) => !groups.includes(old));
        for (const old of left) model.leaveGroup(step.id, old);
        member.incarnation = incarnation;
        model.setOnline(step.id, true);
      } else {
        model.members.set(step.id, { isOnline: true, incarnation, groups: [] });
      }
      for (const name of groups) model.joinGroup(step.id, name);
      return;
    }
    case 'leave':
      log.command('leave', step.id);
      if (member) model.revoked.set(step.id, 'removed');
      if (!member?.isOnline) model.remove(step.id);
      return;
    case 'close':
    case 'resign': {
      if (!member) return;
      const how = step.kind === 'close' ? 'close' : 'leave';
      log.command('resign', { id: step.id, incarnation: member.incarnation }, how);
      model.revoked.set(step.id, model.revoked.get(step.id) ?? 'replaced');
      return how === 'close' ? model.setOnline(step.id, false) : model.remove(step.id);
    }
    case 'confirm':
      if (!member) return;
      log.command('confirmHandover', { id: step.id, incarnation: member.incarnation }, 1_000_000);
      if (!model.revoked.has(step.id)) model.confirm(step.id);
      return;
    case 'silent': {
      if (!member) return;
      const { member: record } = log.query('member', step.id) as { member: MemberRecord };
      const { incarnation, onlineVersion } = record;
      log.timeMs += 1_000;
      const silent = { id: step.id, incarnation, onlineVersion, lastSeenMs: log.timeMs - 1_000 };
      log.command('markOffline', log.term, [silent]);
      return model.setOnline(step.id, false);
    }
    case 'returned':
      if (!member) return;
      log.command('markOnline', log.term, [{ id: step.id, incarnation: member.incarnation }]);
      if (!model.revoked.has(step.id)) model.setOnline(step.id, true);
      return;
    case 'joinGroup':
    case 'leaveGroup': {
      if (!member || model.revoked.has(step.id)) return;
      log.command(step.kind, { id: step.id, incarnation: member.incarnation }, step.group);
      return model[step.kind](step.id, step.group);
    }
    case 'createGroup':
      log.command('createGroup', step.group);
      return void model.groups.add(step.group);
    case 'deleteGroup':
      log.command('deleteGroup', step.group);
      for (const memberId of model.getMembers(step.group)) model.leaveGroup(memberId, step.group);
      model.leaders.delete(step.group);
      return void model.groups.delete(step.group);
    case 'term':
      log.term += 1;
      return;
    default:
      return log.restart();
  }
}

/** Subscribes to every event, and to those with a group once per group. */
function subscribeToAll(log: RegistryLog): readonly SubscriptionId[] {
  const eventsForAll = [
    'onAnyMemberJoined',
    'onAnyMemberLeft',
    'onAnyMemberOnline',
    'onAnyMemberOffline',
    'onAnyGroupCreated',
    'onAnyGroupDeleted',
  ];
  const eventsByGroup = [
    'onGroupMemberJoined',
    'onGroupMemberLeft',
    'onGroupMemberOnline',
    'onGroupMemberOffline',
    'onGroupLeaderChanged',
  ];
  return [
    ...eventsForAll.map((name) => log.subscribe(name)),
    ...eventsByGroup.flatMap((name) => GROUPS.map((selected) => log.subscribe(name, selected))),
  ];
}

it(
  'random commands lead to the same state as the model, and so do the changes sent to observers',
  { tags: 'sampled' },
  async () => {
    await fc.assert(
      fc.property(fc.array(anyStep, { maxLength: 40 }), (steps) => {
        const [log, model, follower] = [new RegistryLog(), new Model(), createState()];
        const all = log.subscribe('onChanges');
        const subscriptions = subscribeToAll(log);
        for (const step of steps) {
          performStep(step, log, model);
          const view = log.query('view') as MembershipView;
          expect(getShape(view)).toEqual(model.shape);
        }
        const changes = (log.getEvents(all) as readonly MembershipChanges[]).flatMap(
          (batch) => batch.changes,
        );
        expect(changes.map(({ version }) => version)).toEqual(changes.map((_, at) => at + 1));
        for (const change of changes) applyChange(follower, change);
        expect(getMembershipView(follower)).toEqual(log.query('view'));
        // The eleven specific events add up to the same changes.
        const received = subscriptions.flatMap(
          (subscription) => log.getEvents(subscription) as readonly MembershipChange[],
        );
        expect(received.toSorted((left, right) => left.version - right.version)).toEqual(changes);
        log.assertReplicasAgree();
      }),
      { numRuns: scaled(300) },
    );
  },
);
