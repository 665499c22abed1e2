import { ANONYMOUS, copyPrincipal, DecoraftError, type LoggedPrincipal } from '../../../base/index.js';
import type { MachineId, SessionId } from '../../../protocol/index.js';
import type { CommandContext, Running, TimerScheduler, ValueCodec } from '../../api/machine.js';
import type { Digest } from '../../state/digest.js';
import type { ApplyEffects } from '../entry-result.js';
import type { MachineClass } from '../machines/definition.js';
import type { CommandCause, Message } from '../messages/delivery.js';
import type { RegisteredMachine } from '../machines/registration.js';
import type { OpenTables } from '../tables/open-tables.js';
import { type Shortage, ShortageError } from '../shortage.js';
import type { Semantics } from '../../semantics/versions.js';

/** The position and identity of one command, which all attempts to run it share. */
export interface CommandPosition {
  readonly index: number;
  /** See `CommandContext.ordinal`. */
  readonly ordinal: number;
  readonly term: number;
  readonly time: number;
  readonly cause: CommandCause;
  readonly session: SessionId | undefined;
  readonly principal: LoggedPrincipal | undefined;
  /** See `TimestampedProposal.seed`. */
  readonly seed: Uint8Array;
  readonly semantics: Semantics;
  /** Numbers the events of an entry across all commands that run at it. */
  readonly ordinals: { next: number };
  /** The first transient error that the command has met: see `transient-errors.ts`. */
  transientError: DecoraftError | undefined;
  /** Set if the group has no room for the messages or timers of the command. */
  shortage?: Shortage;
  /** Set if the command sends messages for a user above its quotas: see `GroupLedger.findDebt`. */
  debt?: Shortage | undefined;
  /**
   * Set by a command that must add a little in order to free more. No quota refuses the one that `begins` a
   * cleanup, so it must be small, and happen once per instance.
   */
  cleanup?: 'begins' | 'continues';
  /** Set if the command has scheduled a timer that a shared account pays for, and has room for: see `attribute`. */
  nextPayer?: string | undefined;
  /** Set if the command runs for a message or a timer. */
  message?: Partial<Message>;
  /** See `UserCall.hasFullLimit`. */
  hasFullLimit?: boolean;
}

/** The machine, timers, tables and position that a command runs with. */
export interface CommandRun {
  readonly machine: RegisteredMachine;
  readonly timers: TimerScheduler;
  readonly tables: OpenTables | undefined;
  readonly position: CommandPosition;
  /** Called for every notified event, with or without subscribers. */
  readonly onNotified?: (event: string, parameters: readonly unknown[], value: unknown) => void;
  /** Called when the command starts again: its events and timer requests so far are discarded. */
  readonly onRestarted?: () => void;
}

/** An event notified by a command. */
export interface Notification {
  readonly key: string;
  readonly ordinal: number;
  readonly value: Uint8Array;
}

/** The result of a command, with the events that it notified and that have subscribers. */
export interface CommandExecution {
  readonly result: Uint8Array;
  readonly notifications: readonly Notification[];
  /** Covers all its events, also those without subscribers; `undefined` if there are none. */
  readonly eventDigest: Digest | undefined;
  /** Whether the command has destroyed its entity. */
  readonly isDestroyed: boolean;
  /** Set if the command has called `declareOwner`. */
  readonly newOwner: string | undefined;
}

/** The hash of one part of a fingerprint, and the ID and number of a release that has it. */
export interface CodePin {
  readonly code: string;
  readonly releaseId: string;
  readonly release: number;
}

export interface CodePins {
  /** Names the code that the group has activated, which is the same on all replicas. */
  pin(machine: MachineId, part: string): CodePin;
  /** @throws DecoraftError `SchemaMismatch` if this build lacks the code. That stops the replica. */
  load(machine: MachineId, part: string, pin: CodePin): MachineClass;
}

/** The parts of a group that Decoraft's own base classes use in their commands. */
export interface CommandGroup {
  readonly codec: ValueCodec;
  readonly pins: CodePins;
  readonly effects: ApplyEffects;
}

/** One attempt to run a command, as its machine sees it. */
export class RunningCommand implements Running {
  readonly run: CommandRun;
  readonly group: CommandGroup;
  readonly notifications: Notification[] = [];
  eventDigest: Digest | undefined;
  isDestroyed = false;
  newOwner: string | undefined;
  #context: CommandContext | undefined;

  constructor(run: CommandRun, group: CommandGroup) {
    this.group = group;
    this.run = run;
  }

  get timers(): Running['timers'] {
    return this.run.timers;
  }

  /** Whether an error is transient, or due to a limit. The command must not store such an error as an outcome. */
  isTransient(thrown: unknown): boolean {
    return thrown instanceof ShortageError || thrown === this.run.position.transientError;
  }

  destroy(): void {
    const { key, name } = this.run.machine;
    if (key === undefined)
      throw new DecoraftError(
        'InvalidArgument',
        `destroy() removes an entity, but ${name} is a single machine; register it with entities(…)`,
      );
    this.isDestroyed = true;
  }

  declareOwner(owner: string): void {
    const { machine, position } = this.run;
    if (!position.semantics.commands.hasAttribution) {
      const message = `${machine.name}: declareOwner() needs version 7 of the semantics; finish the upgrade of all nodes`;
      position.transientError ??= new DecoraftError('Unavailable', message);
      throw position.transientError;
    }
    this.newOwner = owner;
  }

  /** Created on first use: most commands never read it. */
  get context(): CommandContext {
    return (this.#context ??= this.#createContext());
  }

  #createContext(): CommandContext {
    const { position } = this.run;
    const { index, ordinal, session, term, time } = position;
    const principal = copyPrincipal(position.principal ?? ANONYMOUS);
    const { random, randomUUID } = position.semantics.commands.createRandom(position.seed, index, ordinal);
    return { index, ordinal, term, time, session, principal, random, randomUUID };
  }
}
