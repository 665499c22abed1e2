import { DecoraftError } from '../../base/index.js';
import { type Call, type Operation, type OperationKind, readCall } from '../../protocol/index.js';
import type { ValueCodec } from '../api/machine.js';
import type { CallTable } from './registration.js';

/** @throws DecoraftError `Unimplemented` if the table has no such operation. */
export function getOperation(kind: OperationKind, { name, operations }: CallTable, call: Call): Operation {
  const operation = operations.get(call.operation);
  if (operation?.kind === kind) return operation;
  throw new DecoraftError('Unimplemented', `machine ${name} has no @${kind} with id ${call.operation}`);
}

/**
 * Decodes and validates the arguments of a single call against any table.
 *
 * @throws DecoraftError `Unimplemented`, `SchemaMismatch` or `InvalidArgument`
 */
export function decodeCall(
  kind: OperationKind,
  table: CallTable,
  call: Call,
  { codec, ignoresContract = false }: { readonly codec: ValueCodec; readonly ignoresContract?: boolean },
): readonly unknown[] {
  const operation = getOperation(kind, table, call);
  const target = { operation, types: table.types, where: `${table.name}.${operation.name}` };
  return readCall(target, call.args, { decode: (bytes) => codec.decode(bytes), ignoresContract });
}
