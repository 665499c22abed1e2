import { checkEnteredArguments, readCall } from '../../protocol/index.js';
import { type CallContext, decodeValue, type Method } from '../../rpc/index.js';
import type { ProcedureDescription } from '../../service/index.js';

/** Makes a unary `@rpc` method fail with `InvalidArgument` for an undeclared property, which it would otherwise drop. */
export function refuseUndeclared(unary: Method): Method {
  if (unary.kind !== 'unary') return unary;
  const { method, table } = unary.description as ProcedureDescription;
  const where = `${table.service}.${method.name}`;
  const target = { operation: method, types: table.types, where };
  const handle = (payload: Uint8Array, call: CallContext) => {
    const given = readCall(target, payload, { decode: decodeValue, keepsUndeclared: true });
    checkEnteredArguments(method, table.types, given, where);
    return unary.handle(payload, call);
  };
  return { ...unary, handle };
}
