import { DecoraftError } from '../../base/index.js';
import { readNodeSnapshot } from '../../host/index.js';
import {
  type Call,
  decodeOperationTable,
  decodeTimestampedProposal,
  getCalls,
  type MachineDefinition,
  type OperationTable,
  readCall,
} from '../../protocol/index.js';
import type { Entry } from '../../raft/index.js';
import { decodeValue } from '../../rpc/index.js';
import { decodeSnapshotHead } from '../../state-machine/index.js';
import { inspectNode } from './maintenance.js';

/**
 * A command or subscription in the log. It may have thrown, and the last entries of a log may not be
 * committed.
 */
export interface AuditedCall {
  readonly index: number;
  /** The log time, in milliseconds since 1970. */
  readonly timeMs: number;
  /** The roles of the principal at that time. */
  readonly roles: readonly string[];
  /** Names, or IDs such as `#123` if the table of the machine is not available. */
  readonly machine: string;
  readonly method: string;
  /** `undefined` if the table of that time is not available. */
  readonly args: readonly unknown[] | undefined;
}

export interface AuditLog {
  /** The range of entries that the log still contains. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** In log order, without retries. */
  readonly calls: readonly AuditedCall[];
}

type Tables = Map<number, { readonly name: string; readonly table: OperationTable }>;

/**
 * Lists the calls of one principal in the log of a data directory. The node may be running.
 *
 * @throws DecoraftError `InvalidArgument` if the path is not a data directory, `Corrupted` if its log is
 *   damaged.
 */
export async function readAuditLog(directory: string, principalId: string): Promise<AuditLog> {
  const inspection = await inspectNode(directory, {
    select: ({ data, kind }) => {
      if (kind !== 'normal' || data.length === 0) return false;
      const { principal, proposal } = decodeTimestampedProposal(data);
      return principal?.id === principalId || proposal.kind === 'agree-machines';
    },
  });
  if (inspection.kind !== 'inspected') throw new DecoraftError('InvalidArgument', inspection.reason);
  const { log } = inspection;
  if (!log?.selectedEntries)
    throw new DecoraftError('Corrupted', `the log in ${directory} is damaged; read that of another node`);
  const tables: Tables = new Map();
  // A very large head exceeds the beginning. Calls are then listed by ID.
  if (log.snapshotBeginning) addTables(tables, await readActivated(log.snapshotBeginning).catch(() => []));
  return {
    firstIndex: log.compactedUpTo + 1,
    lastIndex: log.lastIndex,
    calls: [...listCalls(log.selectedEntries, tables)],
  };
}

async function readActivated(beginning: Uint8Array): Promise<readonly MachineDefinition[]> {
  const { replica } = await readNodeSnapshot(toChunks(beginning));
  const first = await replica[Symbol.asyncIterator]().next();
  return first.done ? [] : (decodeSnapshotHead(first.value).activated ?? []);
}

async function* toChunks(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}

function addTables(tables: Tables, machines: readonly MachineDefinition[]): void {
  for (const { machine, name, table } of machines)
    tables.set(machine, { name, table: decodeOperationTable(table, name) });
}

function* listCalls(entries: readonly Entry[], tables: Tables): Iterable<AuditedCall> {
  const listed = new Set<string>();
  for (const { data, index } of entries) {
    const { principal, proposal, time } = decodeTimestampedProposal(data);
    if (proposal.kind === 'agree-machines') addTables(tables, proposal.machines);
    if (!principal || !('origin' in proposal)) continue;
    const { sequence, session } = proposal.origin;
    for (const [offset, call] of getCalls(proposal).entries()) {
      // Includes the content, so that a client cannot hide a call under the number of another one.
      const key = [
        session,
        sequence + offset,
        call.machine,
        call.operation,
        Buffer.from(call.args).toString('latin1'),
      ].join(' ');
      if (!listed.has(key))
        yield { index, timeMs: time, roles: principal.roles, ...describeCall(call, tables) };
      listed.add(key);
    }
  }
}

function describeCall(call: Call, tables: Tables): Pick<AuditedCall, 'machine' | 'method' | 'args'> {
  const { name = `#${call.machine}`, table } = tables.get(call.machine) ?? {};
  const operation = table?.operations.find(({ id }) => id === call.operation);
  const names = { machine: name, method: operation?.name ?? `#${call.operation}` };
  try {
    const called = table && operation && { operation, types: table.types, where: name };
    return {
      ...names,
      args: called && readCall(called, call.args, { decode: decodeValue, ignoresContract: true }),
    };
  } catch {
    return { ...names, args: undefined };
  }
}
