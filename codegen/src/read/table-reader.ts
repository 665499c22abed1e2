/** Reads the fields that `table()` declares. */
import { TABLE_ROWS } from 'decoraft/internal/protocol';
import { type CallExpression, ts, type Type } from 'ts-morph';
import type { FieldModel, TableFault } from '../model.js';
import type { TypeContext } from './types/context.js';
import { findNonData } from './types/non-data.js';

/** @param type The type of the field, with the type arguments that the class passes to its base classes. */
export function readTable(
  call: CallExpression,
  type: Type,
  types: TypeContext,
): Pick<FieldModel, 'fault' | 'tableFault' | 'type'> {
  const written = call.getTypeArguments();
  const [key = written[0]?.getType(), value = written[1]?.getType()] = type.getTypeArguments();
  if (!key || !value) return { type: undefined, fault: undefined, tableFault: 'no-call' };
  const rows = {
    kind: 'map',
    key: types.read(key, written[0]),
    value: types.read(value, written[1]),
    isReadonly: false,
  } as const;
  return {
    type: {
      kind: 'object',
      properties: [{ name: TABLE_ROWS, type: rows, isOptional: false, isReadonly: false }],
    },
    fault: findNonData(value, types, 'all'),
    tableFault: findFault(call),
  };
}

function findFault(call: CallExpression): TableFault | undefined {
  if (call.getFirstDescendantByKind(ts.SyntaxKind.ThisKeyword)) return 'uses-this';
  return readIndexes(call.compilerNode) ? undefined : 'unreadable';
}

/** Returns the declarations of the indexes by name; `undefined` unless they are written in the call. */
export function readIndexes({
  arguments: [argument],
}: ts.CallExpression): ReadonlyMap<string, ts.Node> | undefined {
  const options = argument ? readProperties(argument) : new Map<string, ts.Node>();
  const indexes = options?.get('indexes');
  if (!indexes) return options && new Map();
  return ts.isPropertyAssignment(indexes) ? readProperties(indexes.initializer) : undefined;
}

/** Returns `undefined` unless the node is an object literal with literal names. */
export function readProperties(node: ts.Node | undefined): ReadonlyMap<string, ts.Node> | undefined {
  if (!node || !ts.isObjectLiteralExpression(node)) return undefined;
  const named = node.properties.flatMap((each) =>
    each.name && 'text' in each.name ? [[each.name.text, each] as const] : [],
  );
  return named.length === node.properties.length ? new Map(named) : undefined;
}
