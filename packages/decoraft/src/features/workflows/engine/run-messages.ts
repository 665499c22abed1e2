/** The messages that a run sends: to the receivers of its steps, to itself, its children and its parent. */
import { hasCode, keyToBytes, type LoggedPrincipal } from '../../../toolkit/base/index.js';
import { ADVANCE, RESUME, STOP } from '../../../toolkit/protocol/index.js';
import type { RequestedTimer } from '../../../toolkit/state-machine/api/machine.js';
import { isTransient } from '../../../toolkit/state-machine/quotas/obstacles.js';
import {
  getTarget,
  type Journal,
  type ParentStep,
  type Step,
  type StepOutcome,
  type StepTicket,
} from './journal.js';
import type { MachineRequest } from './steps.js';
import type { InstanceChange } from '../../../toolkit/state-machine/transaction/command.js';

/** An instance belongs to one command, and must not outlive it. */
export class RunMessages {
  readonly #change: InstanceChange;
  readonly #journal: Journal;
  readonly #onBehalfOf: LoggedPrincipal | undefined;

  /** @param onBehalfOf The principal of the messages. `undefined` makes them new work of the command's caller. */
  constructor(change: InstanceChange, journal: Journal, onBehalfOf: LoggedPrincipal | undefined) {
    this.#change = change;
    this.#journal = journal;
    this.#onBehalfOf = onBehalfOf;
  }

  /** Whether a step needs the consent of its receiver's `access`. Without authentication, none does. */
  isGuarded({ isForSystem }: MachineRequest): boolean {
    return !isForSystem && this.#journal.principal !== undefined;
  }

  /**
   * Sends the command of a step, or the start of a child. The outcome comes back as a call of `$resume`.
   *
   * @param childSeed Set for a child, which replies when its run has ended.
   * @throws DecoraftError For an unknown machine or command, and for an invalid key or argument.
   */
  sendStep(step: number, request: MachineRequest, key: string | undefined, childSeed?: string): void {
    const { group, machine } = this.#change;
    const { args, firstName, method, target } = request;
    const child = childSeed === undefined ? undefined : { parent: machine.name, seed: childSeed };
    const ticket: StepTicket = { uuid: this.#journal.uuid, step, ...(child && { child }) };
    this.#send({
      method,
      args: group.codec.decode(args) as unknown[],
      to: { machine: target, key, firstName },
      reply: { method: RESUME, args: [ticket], isDeferred: child !== undefined },
      isGuarded: this.isGuarded(request),
    });
  }

  /** Makes the code run in a command of its own. If that command fails, its error comes back to `$resume`. */
  sendAdvance(): void {
    const { key, name } = this.#change.machine;
    const ticket: StepTicket = { uuid: this.#journal.uuid };
    this.#send({
      method: ADVANCE,
      args: [],
      to: { machine: name, key, firstName: ADVANCE },
      reply: { method: RESUME, args: [ticket], isDeferred: true },
    });
  }

  stopChild(step: Step, how: 'cancel' | 'terminate'): void {
    this.#sendToRelative(getTarget(step), step.key, STOP, [this.#journal.uuid, how]);
  }

  replyToParent({ id, machine, step, uuid }: ParentStep, { data, kind }: StepOutcome): void {
    this.#sendToRelative(machine, id, RESUME, [{ uuid, step }, kind, keyToBytes(data)]);
  }

  #sendToRelative(machine: string, key: string | undefined, method: string, args: readonly unknown[]): void {
    try {
      this.#send({ method, args, to: { machine, key, firstName: method } });
    } catch (thrown) {
      // An operator may have removed the other workflow. That must not keep this run from ending.
      if (!hasCode(thrown, 'NotFound') || isTransient(this.#change.command, thrown)) throw thrown;
    }
  }

  #send(message: Omit<RequestedTimer, 'delayMs'>): void {
    const { command, timers } = this.#change;
    timers.schedule(command.time, {
      delayMs: 0,
      continuesCall: true,
      onBehalfOf: this.#onBehalfOf,
      ...message,
    });
  }
}

/** Returns the parent that has sent the running `start`, with the seed that it has chosen for the child. */
export function readParent({ group, command }: InstanceChange): Pick<Journal, 'parent' | 'seed'> | undefined {
  const reply = command.message?.reply;
  if (!reply) return undefined;
  const [id, { child, step, uuid }] = group.codec.decode(reply.args) as [string, StepTicket];
  return (
    child && { parent: { machine: child.parent, id, uuid, step, hasCancelled: false }, seed: child.seed }
  );
}
