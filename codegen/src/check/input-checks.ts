import {
  describeDifference,
  findSchemaDifferences,
  type Schema,
  type TypedSchema,
} from 'decoraft/internal/protocol';
import { Schemas } from '../schemas.js';
import type { ClassModel, MemberModel } from '../model.js';
import type { Finding } from '../problem.js';
import { createUnion, type Definitions, type TypeModel, UNDEFINED } from '../type-model.js';

const NEVER: Schema = { kind: 'union', options: [] };
const UNKNOWN: Schema = { kind: 'unknown' };

/**
 * Compares the `input` schemas of a method with its parameters, as nodes see them: without brands and
 * `readonly`. A schema may be stricter than its parameter, or accept more, but must return its type.
 */
export function checkInputs({ definitions, name = '' }: ClassModel, member: MemberModel): readonly Finding[] {
  return member.inputs.flatMap(({ at, input, output, position, ...schema }) => {
    const parameter = member.parameters[at];
    if (!parameter) return [];
    const { isOptional, isRest, type } = parameter;
    let declared = isOptional ? createUnion([type, UNDEFINED]) : type;
    if (isRest) declared = { kind: 'array', element: type, isReadonly: false };
    const [sent, accepted] = [NEVER, UNKNOWN].map((other) => toSchema(declared, definitions, other));
    const labels = { older: 'in its output', newer: 'in the parameter' };
    const [returned] = findSchemaDifferences(toSchema(output, schema.definitions, NEVER), accepted!, labels);
    const [refused] = findSchemaDifferences(sent!, toSchema(input, schema.definitions, UNKNOWN), {
      older: 'in the parameter',
      newer: 'in its input',
    });
    const isStricter =
      findSchemaDifferences(toSchema(input, schema.definitions, NEVER), accepted!).length === 0;
    const difference = returned ?? (isStricter ? undefined : refused);
    if (!difference) return [];
    const path = parameter.name + difference.path;
    return {
      code: 'input-mismatch',
      position,
      subject: `${name}.${member.name}`,
      message: `the schema does not fit its parameter, so calls may fail: ${describeDifference({ ...difference, path })}`,
      remedy:
        'Callers send the type of the parameter, and the log stores it. Make the schema accept and return that type, and convert in the method.',
    };
  });
}

/** @param other Stands for the types that have no schema, such as `any`, so that they fit. */
function toSchema(type: TypeModel, definitions: Definitions, other: Schema): TypedSchema {
  const schemas = new Schemas(definitions, () => other);
  return { schema: schemas.of(type), types: schemas.types() };
}
