/** Finds the schemas of the parts of a value quickly, for the types that need no comparison of options. */
import { getOptionsByKind } from './match-schema.js';
import { getNamedType, type NamedTypes, type Schema } from './schema.js';
import { getSchemaParts } from './schema-parts.js';

/** The properties that an object type declares. */
export interface PropertyShapes {
  /** In the order of the declaration, which most objects have too. */
  readonly names: readonly string[];
  /** In the order of {@link names}. */
  readonly shapes: readonly Shape[];
  readonly positions: ReadonlyMap<string, number>;
  /** The type of all other properties. `undefined` unless the type is a record. */
  readonly other: Shape | undefined;
}

/** The shapes of the parts of a container. Each is missing unless the type has exactly one option of that kind. */
interface PartShapes {
  /** Also missing for a tuple. */
  readonly element: Shape | undefined;
  /** Also missing for an object type that has index signatures and is not a record. */
  readonly properties: PropertyShapes | undefined;
}

const NO_PARTS: PartShapes = { element: undefined, properties: undefined };

/** The schemas that apply to one part of a value. A part has several if it lies within several options of a union. */
export class Shape {
  readonly schemas: readonly Schema[];
  /** Whether no value can have an undeclared property at any depth, as for `unknown` or `string[]`. */
  readonly keepsAll: boolean;
  /** Whether the only value is `undefined`, as for a property that `?: never` forbids. */
  readonly isVoid: boolean;
  readonly #types: NamedTypes;
  #parts: PartShapes | undefined;

  constructor(schemas: readonly Schema[], types: NamedTypes) {
    this.schemas = schemas;
    this.#types = types;
    this.isVoid = schemas.length === 1 && schemas[0]!.kind === 'void';
    const takesAnything = schemas.some((schema) =>
      getOptionsByKind(schema, types).others.some(({ kind }) => kind === 'unknown'),
    );
    this.keepsAll = takesAnything || !schemas.some((schema) => containsObjectType(schema, types));
  }

  /** Computed on first use, because a type may contain itself. */
  get parts(): PartShapes {
    return (this.#parts ??= this.schemas.length === 1 ? readParts(this.schemas[0]!, this.#types) : NO_PARTS);
  }
}

const shapesByTable = new WeakMap<NamedTypes, WeakMap<Schema, Shape>>();

/** Caches the shape of a single schema. */
export function getShape(schemas: readonly Schema[], types: NamedTypes): Shape {
  if (schemas.length !== 1) return new Shape(schemas, types);
  const known = shapesByTable.get(types)?.get(schemas[0]!);
  if (known) return known;
  const shape = new Shape(schemas, types);
  const shapes = shapesByTable.get(types) ?? new WeakMap<Schema, Shape>();
  shapesByTable.set(types, shapes.set(schemas[0]!, shape));
  return shape;
}

function readParts(schema: Schema, types: NamedTypes): PartShapes {
  const { containers } = getOptionsByKind(schema, types);
  const array = containers.array.length === 1 ? containers.array[0] : undefined;
  const object = containers.object.length === 1 ? containers.object[0] : undefined;
  return {
    element: array?.kind === 'array' ? getShape([array.element], types) : undefined,
    properties: object && readProperties(object, types),
  };
}

function readProperties(schema: Schema, types: NamedTypes): PropertyShapes | undefined {
  if (schema.kind === 'record')
    return { names: [], shapes: [], positions: new Map(), other: getShape([schema.value], types) };
  if (schema.kind !== 'object' || schema.indexes) return undefined;
  const byName = Object.fromEntries(
    schema.properties.map((each) => [each.name, getShape([each.schema], types)]),
  );
  // The engine interns the keys of an object, so it compares these names with other keys by their addresses.
  const names = Object.keys(byName);
  const positions = new Map(names.map((name, at) => [name, at]));
  return { names, shapes: Object.values(byName), positions, other: undefined };
}

/** Ends at the first object type, because the types of a package may reach thousands of others. */
function containsObjectType(schema: Schema, types: NamedTypes, seen = new Set<Schema>()): boolean {
  if (schema.kind === 'object') return true;
  if (seen.has(schema)) return false;
  seen.add(schema);
  const parts = schema.kind === 'reference' ? [getNamedType(types, schema.name)] : getSchemaParts(schema);
  return parts.some((part) => containsObjectType(part, types, seen));
}
