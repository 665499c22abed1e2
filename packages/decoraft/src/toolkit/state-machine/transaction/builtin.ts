import { CallContext } from '../realm/context.js';
import { findRealm, runInContext } from '../realm/realm.js';
import { SeededSources } from '../realm/sources.js';
import type { CommandPosition } from '../replica/common/position.js';
import type { Invocation } from '../replica/execution/invocation.js';
import type { Obstacles } from '../replica/execution/obstacles.js';
import type { RegisteredMachine } from '../replica/machines/registration.js';
import { Changes } from './changes.js';
import { callMethod, checkAccess, type Command, observe } from './command.js';
import { assertRoomForEvents, commit } from './commit.js';
import type { CommandGroup } from './group.js';
import { NestedCalls } from './nested-calls.js';

/**
 * A command of one of Decoraft's own machines, which have no rollback: see `without-rollback.ts`. So all checks precede
 * the method, which runs once and calls no other entity.
 */
export class BuiltinCommand implements Command {
  readonly group: CommandGroup;
  readonly machine: RegisteredMachine;
  readonly invocation: Invocation;
  readonly obstacles: Obstacles;
  readonly position: CommandPosition;

  constructor(group: CommandGroup, machine: RegisteredMachine, invocation: Invocation, obstacles: Obstacles) {
    this.group = group;
    this.machine = machine;
    this.invocation = invocation;
    this.obstacles = obstacles;
    this.position = obstacles.position;
  }

  /** Returns the stored changes, or throws what the method throws. */
  run(): Changes {
    const { group, invocation, machine, obstacles } = this;
    const { principal } = this.position;
    assertRoomForEvents(this, machine);
    if (principal) checkAccess(this, new NestedCalls(group, { machine, isLogged: true, principal }));
    group.views.prepareChange(machine.id);
    machine.pending.reset(machine.instance);
    const changes = new Changes(group, obstacles);
    changes.add(machine, invocation).meter = group.features.openMeter?.(this);
    try {
      observe(this, () => runMethod(changes));
    } catch (thrown) {
      // The changed fields remain, and may refer to the new rows and timers.
      changes.rows.commit();
      changes.first.requests?.commit();
      changes.first.requests?.post();
      throw thrown;
    }
    commit(changes);
    return changes;
  }
}

function runMethod(changes: Changes): void {
  const { invocation, machine, obstacles, position } = changes.first;
  const sources = new SeededSources(position, () => position.time);
  const context = new CallContext(findRealm(machine.instance), sources, invocation.method.where);
  obstacles.canRollBack = false;
  runInContext(context, () => callMethod(changes, context));
}
