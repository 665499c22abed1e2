import type { LoggedPrincipal } from '../../base/index.js';
import type { SessionId } from '../../protocol/index.js';
import type { Semantics } from '../semantics/versions.js';
import type { CommandCause, Message } from './delivery.js';

/** The position and identity of one command, which all attempts to run it share. */
export interface CommandPosition {
  readonly index: number;
  /** `CommandContext.index` is higher than {@link index} by this: see `index-offset.ts`. */
  readonly indexOffset: number;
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
  /** Set if the command runs for a message or a timer. */
  readonly message?: Partial<Message> | undefined;
  /** See `UserCall.hasFullLimit`. */
  readonly hasFullLimit?: boolean | undefined;
}
