/** Lets the command line load a user's program for its machines, without starting its node. */
import { DecoraftError } from '../base/index.js';

const RECEIVER = Symbol.for('decoraft.receiveProgram');
/** Shared by all copies of Decoraft in the process. */
export const programReceiver = {
  get: (): unknown => Reflect.get(globalThis, RECEIVER),
  set: (receive: unknown): void => void Reflect.set(globalThis, RECEIVER, receive),
};

/**
 * Keeps a program that assembles its node by hand from starting it on the real data, while the command line
 * only loads its machines.
 *
 * @throws DecoraftError `InvalidArgument`
 */
export function assertNotReplaying(): void {
  if (!programReceiver.get()) return;
  throw new DecoraftError(
    'InvalidArgument',
    'this program would start a RaftService; pass a module with --app that only exports `machines` and `groups`',
  );
}
