import { DecoraftError } from '../../base/index.js';
import { checkArguments, findDroppedProperty, readCall } from '../../protocol/index.js';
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
    const name = findDroppedProperty(given, checkArguments(method, table.types, given, where));
    if (name === undefined) return unary.handle(payload, call);
    const message = `${where}: the property ${JSON.stringify(name.slice(0, 80))} is unknown; check its spelling`;
    throw new DecoraftError('InvalidArgument', message);
  };
  return { ...unary, handle };
}
