import type { MachineId } from '../../../protocol/index.js';
import { type CommandMethod, describeCommand } from '../../replica/calls/operation.js';
import type { CommandExecution, CommandPosition } from '../../replica/calls/running-command.js';
import type { Execute, Instances } from '../../replica/machines/instances.js';
import type { RegisteredMachine } from '../../replica/machines/registration.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import type { OpenTables } from '../../replica/tables/open-tables.js';
import type { EntityStore } from './entity-store.js';
import { NO_ENTRIES } from '../../replica/indexes/stored-entries.js';
import type { Entity } from './entity.js';
import { MeteredCommand } from './meter.js';

/** A machine with one instance per key. */
export function createEntityInstances(
  store: EntityStore,
  core: ReplicaCore,
  beforeChange: ((machine: MachineId, key: string) => void) | undefined,
): Instances {
  const { calls, quotas, tables } = core;

  function wakeAndRun(
    entity: Entity,
    execute: Execute,
    { name, observer, run, where }: CommandMethod,
    args: Uint8Array,
    position: CommandPosition,
  ): CommandExecution {
    const machine = store.wake(entity);
    const { hasHooks, header } = entity;
    const session =
      machine.instance.sessionEnded && position.cause !== 'session-end' ? position.session : undefined;
    const metered =
      (header.meter ?? position.principal?.quotas) &&
      new MeteredCommand({
        quotas,
        entity,
        tables: tables.open(machine),
        version: store.version,
        position,
        argumentBytes: args.length,
        addsSession: session !== undefined && !header.sessions.includes(session),
      });
    const { indexer } = store;
    const { entries: before } = header;
    const stored =
      entity.exists && indexer.id !== ''
        ? indexer.complete(before, () => (hasHooks ? store.copyAwake(entity) : machine))
        : undefined;
    let entries = NO_ENTRIES;
    const inspect = (self: RegisteredMachine): void => {
      const read = hasHooks || indexer.id === '' ? NO_ENTRIES : indexer.read(self, stored);
      // The checks of development also run a copy.
      if (self === machine) entries = read;
    };
    const verify = (changed: OpenTables | undefined): void => {
      header.entries =
        hasHooks && indexer.id !== '' ? indexer.read(store.copyAwake(entity), stored) : entries;
      metered?.verify(changed?.bytes);
      if (hasHooks) store.verify(entity);
      header.meter = metered?.meter;
    };
    try {
      const execution = execute({ machine, name, where, observer, run, inspect, verify }, args, position);
      header.owner = execution.newOwner ?? header.owner;
      store.commit(entity, { session, argumentBytes: args.length, isDestroyed: execution.isDestroyed });
      return execution;
    } catch (thrown) {
      header.entries = before;
      // A rollback may have run the hooks on filled fields.
      if (hasHooks) entity.machine = undefined;
      throw thrown;
    }
  }

  return {
    keys: {
      get count() {
        return store.status.count;
      },
      exists: (key) => store.load(key).exists,
      copy: (key) => store.copy(key),
      listKeys: (prefix, after) => store.listKeys(prefix, after),
      getBytes: (key) => store.getBytes(key) + (tables.open({ ...store.machine, key })?.bytes ?? 0),
      getUsage: (user) => store.getUsage(user),
      get userBytes() {
        return store.userBytes;
      },
      listUsers: (limit) => store.listUsers(limit),
      getTimers: (key) => store.load(key),
    },
    read: (key) => store.read(key),
    run(bound, args, position, execute) {
      // Read for the key, and used by the first attempt. Each attempt needs its own copy.
      const unused = [bound.read(args)];
      const run = (self: RegisteredMachine): Uint8Array => bound.call(self, unused.pop() ?? bound.read(args));
      const { machine, name, observer, read, where } = bound;
      return this.change(
        unused[0]![0],
        execute,
        { machine, name, where, observer, read, run },
        args,
        position,
      );
    },
    change(key, execute, method, args, position) {
      if (typeof key === 'string') beforeChange?.(store.machine.id, key);
      const entity = store.load(key);
      // Before the call, because a split must note the key also on the replicas that skip the call.
      store.prepareChange(entity);
      const call = describeCommand(method, entity.key, args, position);
      return calls.runLogged(call, () => wakeAndRun(entity, execute, method, args, position));
    },
    *endSession(ended, limit, release) {
      const maxKeys = ended.principal?.quotas ? Math.min(limit, core.semantics.quotas.runsPerTurn) : limit;
      const keys = store.listOfSession(ended.id, maxKeys);
      const share = Math.ceil(limit / keys.length);
      let hasMore = keys.length === maxKeys;
      const { verdictCount } = calls;
      for (const key of keys) {
        if (calls.verdictCount > verdictCount) return true;
        if (store.discardIfMoved(key)) continue;
        if (store.machine.instance.sessionEnded && (yield* release(share, key))) hasMore = true;
        else store.forgetSession(key, ended);
        yield;
      }
      return hasMore;
    },
    openView() {
      const source = store.openView();
      return { machine: store.machine.id, source, close: () => source.close() };
    },
    decode: (version, _table, stored) => store.decode(stored, version),
    restored: () => store.restored(),
    reloaded: () => store.reloaded(),
    beforeSwitch: () => store.noteSwitch(),
    behaviourChanged: (before) => store.beginMigration(before),
  };
}
