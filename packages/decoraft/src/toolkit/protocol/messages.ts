/** The operator's view of messages and timers that have not run. `state-machine/messages/` holds them. */
import { checkFilters, type ErrorCode, is, type KeyRange, parseOptions } from '../base/index.js';

/** The most records of one list. */
export const MAX_LISTED_MESSAGES = 100;

/** Their positions are part of the log's format. */

/** Selects entities by their keys in an index, or else by their own keys: see `StateMachine.sendEach`. */
export interface RangeSelection extends Pick<KeyRange, 'max' | 'min' | 'prefix' | 'startsWith'> {
  readonly index?: string;
}

/** Selects messages and timers in one part of a group. All given conditions apply, and none may be `undefined`. */
export interface MessageSelection {
  /**
   * - `failed`: dead letters, whose command has thrown or can never fit.
   * - `waiting`: those that a transient condition holds up, and those after them for the same receiver.
   * - `running`: the ranges of `sendEach` that have neither finished nor failed, also those that wait.
   */
  readonly state: 'failed' | 'waiting' | 'running';
  /** The lowest and the highest {@link MessageRecord.id}. */
  readonly from?: number;
  readonly to?: number;
  /** `machine`, or `machine.method`. */
  readonly command?: string;
  /** See {@link MessageRecord.key}. */
  readonly key?: string;
}

/** A message or timer that has failed or waits, or a range of `sendEach`. */
export interface MessageRecord {
  /** Rises within one part of a group. A message gets a new one whenever it fails. */
  readonly id: number;
  readonly kind: 'message' | 'timer';
  /** `machine`, or `machine/key`. */
  readonly sender: string;
  /** `machine.method` */
  readonly command: string;
  /** The key of the receiver, if it is an entity. For a range, its options as JSON. */
  readonly key: string | undefined;
  /** JSON values without the key, separated by commas. At most 2,048 characters, or a million in a list of one. */
  readonly args: string;
  readonly principal: string | undefined;
  /** The log time at which it was sent or due, in milliseconds since 1970. */
  readonly timeMs: number;
  /** Why it has failed or waits. After a restart, `undefined` while it waits for the turn of its user. */
  readonly error: MessageError | undefined;
  /** Only for a range: the number of entities in this part of the group to which it has sent its command. */
  readonly reached?: number;
}

export interface MessageError {
  readonly code: ErrorCode;
  /** At most 500 characters. */
  readonly message: string;
}

/** The parts of a `DecoraftError`, as the replicated state keeps them. */
export interface StableError {
  readonly code: ErrorCode;
  readonly message: string;
  readonly data?: unknown;
}

export interface MessageList {
  /** The number of selected messages. */
  readonly count: number;
  /** The highest ID among them; 0 if there is none. */
  readonly lastId: number;
  /** The 100 with the lowest IDs. */
  readonly records: readonly MessageRecord[];
  /** Set in a list of dead letters if selected commands have dropped messages, unless it selects by `key` or `from`. */
  readonly dropped?: readonly DroppedMessages[];
}

/** The messages for a command with `dropIfMissing` that have found no entity, since the group was created. */
export interface DroppedMessages {
  /** `machine.method`. */
  readonly command: string;
  readonly count: number;
}

/** The state of a range of `decoraft machine each` in one part of a group. */
export interface RangeProgress {
  /** A `failed` range is a dead letter. A `finished` range has sent all its messages, which may still fail. */
  readonly state: 'running' | 'failed' | 'finished' | 'cancelled';
  /** See {@link MessageRecord.reached}. */
  readonly reached: number;
  /** The reason why the range waits or has failed. */
  readonly error?: MessageError | undefined;
}

/** Proposed by the leader for an operator. Its result is the number of selected messages. */
export interface ResolveMessagesProposal {
  readonly kind: 'resolve-messages';
  readonly action: 'retry' | 'discard';
  readonly selection: MessageSelection;
}

/** @throws DecoraftError `InvalidArgument`: a misspelt or undefined condition must not select more. */
export function checkMessageSelection(selection: MessageSelection): void {
  const type = is.options<MessageSelection>(
    {
      state: is.oneOf('failed', 'waiting', 'running'),
      from: is.integer(0),
      to: is.integer(0),
      command: is.text,
      key: is.text,
    },
    ['state'],
  );
  parseOptions('selection', type, selection);
  checkFilters('selection', selection, ['from', 'to', 'command', 'key']);
}
