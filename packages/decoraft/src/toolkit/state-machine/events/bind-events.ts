import { DecoraftError } from '../../base/index.js';
import type { Operation } from '../../protocol/index.js';
import { bindEvent } from '../api/event.js';
import { getContext } from '../realm/context.js';
import { trimCommandOutput, trimEventParameters } from '../machines/trim-output.js';
import type { RegisteredMachine } from '../machines/registration.js';

export interface NotifyingCommand {
  /** @param source The machine or entity that has the event. */
  notify(source: RegisteredMachine, event: Operation, parameters: readonly unknown[], value: unknown): void;
}

/** Connects the events of a new instance to whichever command is running. Returns the machine. */
export function bindEvents(machine: RegisteredMachine): RegisteredMachine {
  for (const event of machine.operations.values()) {
    if (event.kind !== 'sub') continue;
    bindEvent(Reflect.get(machine.instance, event.name), (parameters, value) => {
      const command = getContext().command as NotifyingCommand | undefined;
      if (!command) {
        const message = `${machine.name}.${event.name}: notify() was called outside of a command`;
        throw new DecoraftError('InvalidArgument', message);
      }
      // The parameters of a subscriber have lost their undeclared properties too, and both must give the same key.
      const declaredParameters = trimEventParameters(machine, event, parameters);
      command.notify(machine, event, declaredParameters, trimCommandOutput(machine, event.result, value));
    });
  }
  return machine;
}
