/** Reads the types that the `input` schemas of a method declare. */
import { type Decorator, Node, type Type } from 'ts-morph';
import type { InputModel } from '../model.js';
import type { Locate } from './positions.js';
import type { TypeContext } from './types/context.js';

/** @param createReader Returns a new reader: clients and tables do not contain these types. */
export function readInputs(
  decorator: Decorator,
  createReader: () => TypeContext,
  locate: Locate,
): readonly InputModel[] {
  const [options] = decorator.getArguments();
  const option = Node.isObjectLiteralExpression(options) ? options.getProperty('input') : undefined;
  const value = Node.isPropertyAssignment(option) ? option.getInitializer() : undefined;
  if (!value) return [];
  const schemas = Node.isArrayLiteralExpression(value) ? value.getElements() : [value];
  return schemas.flatMap((schema, at) => {
    const [input, output] = ['input', 'output'].map((side) => getSchemaType(schema, side));
    if (!input || !output) return [];
    const types = createReader();
    const models = { input: types.read(input, undefined), output: types.read(output, undefined) };
    return [{ at, position: locate(schema), ...models, definitions: types.definitions }];
  });
}

/** Returns `undefined` if the schema declares no type. */
function getSchemaType(schema: Node, side: string): Type | undefined {
  let type: Type | undefined = schema.getType();
  for (const name of ['~standard', 'types', side])
    type = type?.getNonNullableType().getProperty(name)?.getTypeAtLocation(schema);
  return type;
}
