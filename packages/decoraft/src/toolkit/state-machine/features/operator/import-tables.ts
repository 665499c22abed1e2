/** The {@link GroupTable}s of the core. Features have their own. */
import { bytesToKey, DecoraftError, isErrorCode } from '../../../base/index.js';
import {
  type DumpedMessage,
  type ImportStatus,
  MESSAGE_ROW,
  MESSAGES_TABLE,
  type MessageError,
  POSITIONS_TABLE,
  STEPS_TABLE,
} from '../../../protocol/index.js';
import type { Message } from '../../entry/delivery.js';
import { MAX_ERROR_LENGTH } from '../../messages/capacity.js';
import { shorten } from '../../messages/selection.js';
import type { GroupTable } from '../../seams/seams.js';
import type { ReplicaCore } from '../../replica/replica-core.js';
import { copyLoggedPrincipal, readImportedCall } from './imported-data.js';
import { findActivated } from './intervention.js';

/** Far above the index of any real group, and far below the unsafe integers. */
const MAX_IMPORTED_INDEX = 2 ** 52;

export const STEPS: GroupTable = {
  name: STEPS_TABLE,
  rowType: '{}',
  adopt: (rows) => rows.map(() => 'created'),
};

interface DumpedPosition {
  readonly index: number;
}

/** A part of a split group is ahead of the clock, so the offset of a new group may be too low for its entities. */
export function createPositionsTable(core: ReplicaCore): GroupTable<DumpedPosition> {
  const getShown = (): number => core.appliedIndex + core.indexOffset.value;
  // The parts of a split group must stay far apart, so that an index identifies an entry in all of them.
  const compare = (rows: readonly DumpedPosition[]): readonly ImportStatus[] => {
    const isOfOlderGroup = rows.some(({ index }) => index < core.indexOffset.value);
    if (
      core.features.ownership.hasNeighbours &&
      isOfOlderGroup &&
      rows.some(({ index }) => index > getShown())
    )
      throw new DecoraftError(
        'NotFound',
        'context.index could go back in a split group; import before you split it',
      );
    return rows.map(() => 'unchanged');
  };
  return {
    name: POSITIONS_TABLE,
    rowType: '{ index: number }',
    list: () => [{ index: getShown() }],
    compare,
    adopt(rows) {
      const statuses = compare(rows);
      for (const { index } of core.features.ownership.hasNeighbours ? [] : rows) {
        const shown = Math.min(Math.ceil(index) || 0, MAX_IMPORTED_INDEX);
        core.indexOffset.raise(core.commands.index, shown, core.semantics.sessions.minOffsetStep);
      }
      return statuses;
    },
  };
}

/** A dump lists the messages itself, because some are between the parts of a split group. */
export function createMessagesTable(core: ReplicaCore): GroupTable<DumpedMessage> {
  return {
    name: MESSAGES_TABLE,
    rowType: MESSAGE_ROW,
    hasUserData: true,
    adopt: (rows) => adoptMessages(core, rows),
  };
}

function adoptMessages(core: ReplicaCore, rows: readonly DumpedMessage[]): readonly ImportStatus[] {
  const { messages } = core;
  const checked = rows.map((row) => ({ message: toMessage(core, row), error: toError(row) }));
  // The dump may be one of this very group.
  const known = new Set(messages.listLetters().map(({ message }) => identify(message)));
  return checked.map(({ error, message }) => {
    if (known.size > 0 && known.has(identify(message))) return 'unchanged';
    const chained = { ...message, chain: ++messages.state.lastChain };
    if (error) messages.state.addDeadLetter({ id: ++messages.state.lastId, message: chained, error });
    else messages.post(chained);
    return 'created';
  });
}

function toMessage(core: ReplicaCore, row: DumpedMessage): Message {
  const table = findActivated(core, row.machine);
  const { args, operation } = readImportedCall(table, row.key, row);
  return {
    machine: table.activated.machine,
    operation,
    args: new Uint8Array(core.codec.encode(args)),
    key: row.key,
    sender: row.sender,
    timeMs: row.sent.getTime() || 0,
    timer: undefined,
    chain: 0,
    hops: 0,
    principal: copyLoggedPrincipal(row.principal),
    reply: undefined,
    isGuarded: row.isGuarded,
  };
}

/** Old dumps have no codes. */
function toError({ code = '', error = '', state }: DumpedMessage): MessageError | undefined {
  if (state === 'pending') return undefined;
  return { code: isErrorCode(code) ? code : 'CommandRejected', message: shorten(error, MAX_ERROR_LENGTH) };
}

/** A dump has whole milliseconds. */
function identify({ args, machine, operation, sender, timeMs }: Message): string {
  return JSON.stringify([machine, operation, sender, Math.trunc(timeMs), bytesToKey(args)]);
}
