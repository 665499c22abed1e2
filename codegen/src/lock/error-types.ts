/** The types of the errors that a class declares, for the nodes that trim their data. */
import { type ErrorTypes, type NamedTypes, type Schema, schemaText } from 'decoraft/internal/protocol';
import { digest } from '../digest.js';
import type { ErrorModel, NamedClass } from '../model.js';
import { Schemas } from '../schemas.js';
import { createUnion, type PropertyModel, type TypeModel } from '../type-model.js';
import { typeText } from './lock-text.js';

/** Returns `undefined` if no method declares an error. */
export function createErrorTypes(model: NamedClass): ErrorTypes | undefined {
  const { methods, types } = createSchemas(model);
  if (isEmpty(methods)) return undefined;
  return { methods: toTexts(methods), ...(!isEmpty(types) && { types: toTexts(types) }) };
}

/** Returns `LockedCode.errors`. It does not depend on the names of types, or on the order of methods. */
export function hashErrorTypes(model: NamedClass): string | undefined {
  const { methods, types } = createSchemas(model);
  const texts = Object.entries(methods).map(([name, schema]) => `${name} ${schemaText(schema, types)}`);
  return texts.length > 0 ? digest(texts.toSorted()) : undefined;
}

function createSchemas({ definitions, members }: NamedClass): { methods: NamedTypes; types: NamedTypes } {
  const schemas = new Schemas(definitions);
  const methods = members
    .filter(({ errors }) => errors.length > 0)
    .map(({ errors, name }): [string, Schema] => [name, schemas.of(createErrorType(errors))]);
  return { methods: Object.fromEntries(methods), types: schemas.types() };
}

const isEmpty = (schemas: NamedTypes): boolean => Object.keys(schemas).length === 0;

function toTexts(schemas: NamedTypes): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(schemas).map(([name, schema]) => [name, typeText(schema)]));
}

/** Returns a union with one `{ code, data }` for each error. */
export function createErrorType(errors: readonly ErrorModel[]): TypeModel {
  return createUnion(
    errors.map(({ code, data, isDataOptional }) => ({
      kind: 'object',
      properties: [
        createProperty('code', { kind: 'literal', value: code }),
        ...(data ? [{ ...createProperty('data', data), isOptional: isDataOptional }] : []),
      ],
    })),
  );
}

export function createProperty(name: string, type: TypeModel): PropertyModel {
  return { name, type, isOptional: false, isReadonly: true };
}
