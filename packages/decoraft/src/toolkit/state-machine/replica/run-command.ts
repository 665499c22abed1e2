import { leaveRealm, NO_BYTES, type Principal } from '../../base/index.js';
import type { Call, EventPosition, Outcome, SessionId } from '../../protocol/index.js';
import { type LogEntry, SUSPENDED, toErrorOutcome } from '../entry/entry-result.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { CommandCause, DeliveryOutcome, Message, NewMessage } from '../entry/delivery.js';
import type { PausableWork } from '../entry/pausable.js';
import type { Session } from '../sessions/sessions.js';
import { ShortageError } from '../entry/shortage.js';
import type { MachineDispatcher } from '../registry/machine-dispatcher.js';
import { type BoundOperation, callHook } from '../instances/operation.js';
import type { CommandPosition } from '../entry/position.js';
import type { CommandMethod } from '../instances/command-method.js';
import { findObstacle } from '../quotas/obstacles.js';
import { CallFailed } from '../supervision/user-calls.js';
import { Command } from '../transaction/command.js';
import { announce } from '../transaction/commit.js';
import type { ChangeListeners, CommandGroup } from '../transaction/group.js';
import { runCommand } from '../transaction/pipeline.js';

/**
 * Receives each command of a client, timer or message after its run. Must not throw or touch the state.
 *
 * @param hadObstacle Whether the command has hit a limit or quota, or a transient error.
 */
export type CommandListener = (
  call: Call,
  position: CommandPosition,
  outcome: Outcome,
  hadObstacle?: boolean,
) => void;

type EntryPosition = Pick<CommandPosition, 'index' | 'term' | 'time' | 'seed' | 'ordinals'>;

/** The random seed for trial runs, whose results are discarded. */
const TRIAL_SEED = new Uint8Array(16);

interface Core extends CommandGroup {
  readonly dispatcher: MachineDispatcher;
  readonly indexOffset: { readonly value: number };
  readonly options: CommandListeners;
}

export interface CommandListeners extends ChangeListeners {
  readonly onCommand?: CommandListener;
}

/**
 * Runs the commands of one entry: due timers first, then the entry's own commands or `sessionEnded()`
 * methods, then messages. Passes each to `transaction/pipeline.ts`, and turns its result into an outcome.
 */
export class CommandRunner {
  /** Set by a replay. Receives each command or hook that has succeeded. Must not throw or touch the state. */
  afterChange: ((command: Command) => void) | undefined;
  readonly #core: Core;
  #entry: EntryPosition = {
    seed: TRIAL_SEED,
    index: 0,
    term: 0,
    time: 0,
    ordinals: { next: 0 },
  };

  constructor(core: Core) {
    this.#core = core;
  }

  get index(): number {
    return this.#entry.index;
  }

  /** The part of a position that all commands of the entry being applied share. */
  get entry(): EntryPosition {
    return this.#entry;
  }

  begin({ index, term }: LogEntry, time: number, seed: Uint8Array): void {
    this.#entry = { index, term, time, seed, ordinals: { next: 0 } };
  }

  /** Takes the next position of this entry, for an event from another group. */
  nextEventPosition(): EventPosition {
    return { index: this.#entry.index, ordinal: this.#entry.ordinals.next++ };
  }

  /** Runs the command of a client. Its errors are part of the outcome. */
  run(call: Call, session: SessionId | undefined, principal: Principal | undefined): Outcome {
    const { codec, dispatcher, features, options } = this.#core;
    const system = features.calls.get(call.machine);
    if (system) {
      leaveRealm();
      return system.run(call, session, principal);
    }
    const command = new Command(this.#core, this.nextPosition(session, principal));
    let outcome: Outcome;
    try {
      runCommand(command.admitBound(dispatcher.resolve('cmd', call), call.args));
      const value = this.#reply(command);
      const { ownership } = features;
      const rangeSlots = ownership.hasNeighbours && ownership.findSpreadSlots(listMessages(command));
      outcome = rangeSlots ? { kind: 'value', value, rangeSlots } : { kind: 'value', value };
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      outcome = toErrorOutcome(codec, findObstacle(command) ?? thrown);
    }
    options.onCommand?.(call, command, outcome, Boolean(command.transientError ?? command.shortage));
    return outcome;
  }

  /** Runs a message, or the command of a due timer. */
  deliver(message: Call & Partial<Message>, hasFullLimit = false): DeliveryOutcome {
    const { codec, dispatcher, options } = this.#core;
    const cause = message.timer === undefined ? 'message' : 'timer';
    const position = this.nextPosition(undefined, message.principal, cause, { message, hasFullLimit });
    const command = new Command(this.#core, position);
    let bound: BoundOperation | undefined;
    try {
      bound = dispatcher.resolve('cmd', message);
      const value = this.#execute(command.admitBound(bound, message.args));
      options.onCommand?.(message, command, { kind: 'value', value });
      return { kind: 'succeeded', result: value };
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      const reason = findObstacle(command) ?? thrown;
      const error = toErrorOutcome(codec, reason);
      if (reason instanceof ShortageError)
        return { kind: 'no-room', error, shortage: reason.shortage, nextPayer: command.nextPayer };
      // A failure before the start is transient if the call is valid: then its instance just cannot run yet.
      const isTransient = command.hasBegun
        ? command.transientError !== undefined
        : !(thrown instanceof CallFailed) && bound?.accepts(message.args) === true;
      if (isTransient) return { kind: 'transient', error };
      options.onCommand?.(message, command, error);
      return { kind: 'failed', error, thrown };
    }
  }

  /**
   * Calls `sessionEnded()` of every machine, starting with the first one that has not released everything.
   * Their errors become effects.
   *
   * @param limit How many items each machine should release.
   * @returns Whether all machines have released everything. If not, a later entry continues.
   */
  *endSession(ended: Session, limit: number): PausableWork<boolean> {
    const { calls, machines } = this.#core;
    for (const machine of machines.active()) {
      if (machine.id <= ended.releasedBy) continue;
      const release = (share: number, key?: string) =>
        calls.step(() => this.release(machine, ended, share, key));
      if (yield* machines.getInstances(machine.id).endSession(ended, limit, release)) return false;
      ended.releasedBy = machine.id;
    }
    return true;
  }

  /** Calls `sessionEnded()`. Returns whether the machine, or its instance with this key, holds more. */
  release(
    machine: RegisteredMachine,
    { id: session, principal }: Pick<Session, 'id' | 'principal'>,
    limit: number,
    key?: string,
  ): boolean {
    const { codec, dispatcher, effects, quotas } = this.#core;
    const method: CommandMethod = {
      machine,
      name: 'sessionEnded',
      where: `${machine.name}.sessionEnded`,
      observer: dispatcher.findObserver('cmd', machine, 'sessionEnded'),
      run: (self) =>
        codec.encode(callHook(self, 'sessionEnded', [session, limit]) === 'more' ? 'more' : undefined),
    };
    const position = this.nextPosition(session, principal, 'session-end');
    const command = new Command(this.#core, position).admit(method, key, NO_BYTES);
    try {
      const result = quotas.runDeferred(principal, 'releases', () => this.#execute(command));
      return codec.decode(result) === 'more';
    } catch (thrown) {
      if (thrown === SUSPENDED) throw thrown;
      // The receiver of a nested call is not deployed yet. Retry later, or the session holds its items forever.
      if (command.transientError?.code === 'Unavailable') return true;
      const { code, message } = toErrorOutcome(codec, thrown);
      const { index } = position;
      effects.addEffects([
        { kind: 'session-end-failed', index, machine: machine.name, session, code, message },
      ]);
      return false;
    }
  }

  /** Takes the position of the next command at this entry. */
  nextPosition(
    session?: SessionId,
    principal?: Principal,
    cause: CommandCause = 'client',
    delivery?: Pick<CommandPosition, 'hasFullLimit' | 'message'>,
  ): CommandPosition {
    const { index, ordinals, seed, term, time } = this.#entry;
    const ordinal = this.#core.calls.commandCount++;
    return {
      index,
      indexOffset: this.#core.indexOffset.value,
      ordinal,
      ordinals,
      term,
      time,
      cause,
      seed,
      semantics: this.#core.machines.activations.semantics,
      session,
      principal,
      message: delivery?.message,
      hasFullLimit: delivery?.hasFullLimit,
    };
  }

  /** Returns a position for a trial run. It must be unused, because commands derive new keys from their position. */
  peekPosition(session: SessionId, principal: Principal | undefined): CommandPosition {
    const { index, term, time } = this.#entry;
    const { semantics } = this.#core.machines.activations;
    const next = { index: index + 1, semantics, term, time: time + 1, ordinal: 0, ordinals: { next: 0 } };
    const indexOffset = this.#core.indexOffset.value;
    return { ...next, indexOffset, cause: 'client', seed: TRIAL_SEED, session, principal };
  }

  /** Runs a command or hook as the call of the current step. Returns its result, or throws its error. */
  execute(
    method: CommandMethod,
    position: CommandPosition,
    key?: string,
    args: Uint8Array = NO_BYTES,
  ): Uint8Array {
    return this.#execute(new Command(this.#core, position).admit(method, key, args));
  }

  #execute(command: Command): Uint8Array {
    runCommand(command);
    return this.#reply(command);
  }

  /** Publishes the events of a command that has committed, and returns its result. */
  #reply(command: Command): Uint8Array {
    this.afterChange?.(command);
    announce(command);
    return command.result;
  }
}

const listMessages = ({ instances }: Command): readonly NewMessage[] =>
  instances.flatMap(({ requests }) => requests?.messages ?? []);
