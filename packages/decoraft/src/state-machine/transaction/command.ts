import { rethrowFault } from '../../base/index.js';
import { reportBug } from '../fields/bugs.js';
import type { CallContext } from '../realm/context.js';
import type { Trace } from '../replica/execution/invocation.js';
import { checkReplySize } from '../replica/execution/replies.js';
import type { RuleRunner, VerifiedCommand } from '../replica/registry/seams.js';
import type { Changes } from './changes.js';
import type { CommandGroup } from './group.js';

/** A command whose instance is awake. These steps are the same with and without a rollback. */
export interface Command extends VerifiedCommand {
  readonly group: CommandGroup;
}

export function checkAccess({ group, invocation, machine, position }: Command, rules: RuleRunner): void {
  const { guard } = group.features;
  const { cause, message, principal } = position;
  if (!guard || !principal) return;
  const request = {
    machine,
    key: machine.key,
    method: { kind: 'cmd', name: invocation.method.name },
  } as const;
  if (cause === 'client') guard.checkAdmitted(request, rules);
  if (message?.isGuarded) guard.check(request, rules);
}

/** Calls `perform` once, for the metrics and the checks of development. */
export function observe(command: Command, perform: (trace?: Trace) => void): void {
  const { commandVerifier } = command.group.features;
  const { name, observer } = command.invocation.method;
  observer?.started();
  try {
    if (commandVerifier) commandVerifier.run(command, perform);
    else perform();
  } catch (thrown) {
    observer?.ended(true);
    reportBug(command.machine, name, thrown);
    throw thrown;
  }
  observer?.ended(false);
}

/** Calls the method of the first instance, and keeps its result. `context` must be the current one. */
export function callMethod(changes: Changes, context: CallContext): void {
  const { first, trace } = changes;
  const { invocation, machine, position } = first;
  trace?.begin(changes);
  context.instance = machine.instance;
  context.command = first;
  context.tables = first.tables;
  try {
    changes.result = invocation.method.run(machine, invocation.args);
  } finally {
    // The getters of errors and of stored objects run later, and must not add to the changes.
    context.endMethod(position.time);
  }
  // The result may have run code of the user, such as a getter.
  rethrowFault();
  if (position.message?.reply)
    checkReplySize(changes.result, `the result of ${invocation.method.where}`, position.semantics);
}
