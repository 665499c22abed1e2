import { unreachable } from 'decoraft/internal/base';

/** Why a type cannot cross the wire, or cannot be read. */
export type TypeFault =
  | 'any'
  | 'unknown'
  | 'never'
  | 'unresolved'
  | 'function'
  | 'symbol'
  | 'class'
  | 'promise'
  | 'library'
  | 'type-parameter'
  | 'empty-object'
  | 'mixed-index'
  | 'tuple-rest'
  | 'too-deep';

type PrimitiveName = 'string' | 'number' | 'boolean' | 'bigint' | 'null' | 'undefined' | 'void';

/**
 * A type as plain data: enough to print it, and to derive the schema that a server checks. Holds no compiler
 * objects.
 */
export type TypeModel =
  | { readonly kind: 'primitive'; readonly name: PrimitiveName }
  | { readonly kind: 'date' }
  | { readonly kind: 'bytes' }
  | { readonly kind: 'literal'; readonly value: string | number | boolean | bigint }
  /** A template literal type; the server checks only that the value is a string. */
  | { readonly kind: 'template'; readonly text: string }
  | { readonly kind: 'array'; readonly element: TypeModel; readonly isReadonly: boolean }
  | {
      readonly kind: 'tuple';
      readonly elements: readonly TupleElementModel[];
      readonly rest?: TupleRestModel;
      readonly isReadonly: boolean;
    }
  | { readonly kind: 'record'; readonly value: TypeModel }
  | { readonly kind: 'map'; readonly key: TypeModel; readonly value: TypeModel; readonly isReadonly: boolean }
  | { readonly kind: 'set'; readonly element: TypeModel; readonly isReadonly: boolean }
  | { readonly kind: 'object'; readonly properties: readonly PropertyModel[] }
  | { readonly kind: 'union'; readonly options: readonly TypeModel[] }
  /** A named type; `definition` is its key in `Definitions`. */
  | { readonly kind: 'named'; readonly definition: string; readonly typeArguments: readonly TypeModel[] }
  /** A single enum member, which TypeScript distinguishes from its plain value. */
  | {
      readonly kind: 'enum-member';
      readonly definition: string;
      readonly member: string;
      readonly value: string | number;
    }
  /** `string & { … }`: differs from `type` only at compile time. */
  | { readonly kind: 'brand'; readonly type: TypeModel }
  /** Marked `Unchecked` by the user; `type` is `undefined` for plain `Unchecked`. */
  | { readonly kind: 'unchecked'; readonly type: TypeModel | undefined }
  /** A type that cannot be sent; `text` is the compiler's name for it. */
  | { readonly kind: 'unsupported'; readonly fault: TypeFault; readonly text: string };

export interface TupleElementModel {
  readonly type: TypeModel;
  readonly isOptional: boolean;
  readonly label: string | undefined;
}

interface TupleRestModel {
  readonly type: TypeModel;
  readonly label: string | undefined;
}

export interface PropertyModel {
  readonly name: string;
  /** Identifies its declaration, if it has one. Not part of the type. */
  readonly declaredAt?: string | undefined;
  readonly type: TypeModel;
  readonly isOptional: boolean;
  readonly isReadonly: boolean;
}

/** The module or scope that provides a named type. */
export type Origin =
  /** A module of the user's project; `path` is absolute. */
  | { readonly kind: 'file'; readonly path: string; readonly exportedName: string }
  /** An import specifier, kept as written. */
  | {
      readonly kind: 'package';
      readonly specifier: string;
      readonly exportedName: string;
      /**
       * The module's absolute path if it is a user file. In another package the specifier may resolve to
       * another file.
       */
      readonly path?: string;
    }
  /** A global type; needs no import. */
  | { readonly kind: 'global' }
  | { readonly kind: 'not-exported' };

/** A named type. A generic type has one definition for each list of type arguments. */
export interface Definition {
  /** The declared name, without type arguments. */
  readonly name: string;
  readonly origin: Origin;
  readonly isEnum: boolean;
  readonly structure: TypeModel;
}

export type Definitions = ReadonlyMap<string, Definition>;

/** Part of the type of a parameter that accepts `undefined`. */
export const UNDEFINED: TypeModel = { kind: 'primitive', name: 'undefined' };

/**
 * Returns a readable name for a type: for messages, operation tables, and to sort union options independently
 * of the compiler.
 */
export function getTypeName(type: TypeModel, definitions: Definitions): string {
  const name = (inner: TypeModel): string => getTypeName(inner, definitions);
  switch (type.kind) {
    case 'primitive':
      return type.name;
    case 'date':
      return 'Date';
    case 'bytes':
      return 'Uint8Array';
    case 'literal':
      return typeof type.value === 'bigint' ? `${type.value}n` : JSON.stringify(type.value);
    case 'template':
    case 'unsupported':
      return type.text;
    case 'array':
      return type.element.kind === 'union' ? `(${name(type.element)})[]` : `${name(type.element)}[]`;
    case 'tuple': {
      const rest = type.rest ? [`...${name(type.rest.type)}[]`] : [];
      return `[${[...type.elements.map((element) => name(element.type)), ...rest].join(', ')}]`;
    }
    case 'record':
      return `Record<string, ${name(type.value)}>`;
    case 'map':
      return `Map<${name(type.key)}, ${name(type.value)}>`;
    case 'set':
      return `Set<${name(type.element)}>`;
    case 'object':
      return `{ ${type.properties.map((property) => `${property.name}: ${name(property.type)}`).join('; ')} }`;
    case 'union':
      return type.options.map(name).join(' | ');
    case 'named': {
      const declared = definitions.get(type.definition)?.name ?? '';
      return type.typeArguments.length === 0
        ? declared
        : `${declared}<${type.typeArguments.map(name).join(', ')}>`;
    }
    case 'enum-member':
      return `${definitions.get(type.definition)?.name ?? ''}.${type.member}`;
    case 'unchecked':
      return type.type ? name(type.type) : 'unknown';
    case 'brand':
      return name(type.type);
    default:
      return unreachable(type);
  }
}

/** A type nested in another, and the path that leads to it: `.tags`, `[]`. */
export interface TypePart {
  readonly type: TypeModel;
  readonly step: string;
  /** See `PropertyModel.declaredAt`. */
  readonly declaredAt?: string | undefined;
}

/** Returns the types nested directly in a type. Does not resolve named types. */
export function getTypeParts(type: TypeModel): readonly TypePart[] {
  switch (type.kind) {
    case 'array':
    case 'set':
      return [{ type: type.element, step: '[]' }];
    case 'tuple': {
      const rest = type.rest ? [{ type: type.rest.type, step: '[]' }] : [];
      return [...type.elements.map((element, at) => ({ type: element.type, step: `[${at}]` })), ...rest];
    }
    case 'record':
      return [{ type: type.value, step: '[key]' }];
    case 'map':
      return [
        { type: type.key, step: ' (key)' },
        { type: type.value, step: ' (value)' },
      ];
    case 'object':
      return type.properties.map(({ declaredAt, name, type: part }) => ({
        type: part,
        step: `.${name}`,
        declaredAt,
      }));
    case 'union':
      return type.options.map((option) => ({ type: option, step: '' }));
    case 'named':
      return type.typeArguments.map((argument) => ({ type: argument, step: ' (type argument)' }));
    case 'brand':
    case 'unchecked':
      return type.type ? [{ type: type.type, step: '' }] : [];
    case 'primitive':
    case 'date':
    case 'bytes':
    case 'literal':
    case 'template':
    case 'enum-member':
    case 'unsupported':
      return [];
    default:
      return unreachable(type);
  }
}

/** Whether a type has a part that cannot be sent. Does not resolve named types. */
export function hasFault(type: TypeModel): boolean {
  return type.kind === 'unsupported' || getTypeParts(type).some((part) => hasFault(part.type));
}

/** A part of a type that a client can only import by name. */
export interface UnwritablePart {
  readonly steps: string;
  /** `undefined` for a brand without a name. */
  readonly named: { readonly key: string; readonly name: string; readonly obstacle: string } | undefined;
}

/**
 * Returns the parts of a type that keep a client from writing it. A client writes an importable name,
 * whatever that contains, and the structure of any other name.
 */
export function findUnwritableParts(
  type: TypeModel,
  definitions: Definitions,
  steps = '',
): readonly UnwritablePart[] {
  if (type.kind === 'brand') return [{ steps, named: undefined }];
  if (type.kind === 'named' || type.kind === 'enum-member') {
    const key = type.definition;
    const definition = definitions.get(key);
    if (definition?.origin.kind === 'not-exported') {
      const obstacle = getInlineObstacle(key, definition, definitions);
      return obstacle
        ? [{ steps, named: { key, name: definition.name, obstacle } }]
        : findUnwritableParts(definition.structure, definitions, steps);
    }
  }
  return getTypeParts(type).flatMap((part) => findUnwritableParts(part.type, definitions, steps + part.step));
}

/** Returns why a type cannot be written inline and must be imported by name; `undefined` if it can. */
export function getInlineObstacle(
  key: string,
  definition: Definition,
  definitions: Definitions,
): string | undefined {
  if (definition.isEnum) return 'an enum';
  if (definition.structure.kind === 'brand') return 'a branded type';
  return isRecursive(key, definitions) ? 'recursive' : undefined;
}

function isRecursive(definition: string, definitions: Definitions): boolean {
  const found = new Set<string>();
  const visit = (key: string): void => {
    const structure = definitions.get(key)?.structure;
    for (const next of structure ? findDefinitions(structure) : []) {
      if (found.has(next)) continue;
      found.add(next);
      visit(next);
    }
  };
  visit(definition);
  return found.has(definition);
}

function findDefinitions(type: TypeModel): readonly string[] {
  if (type.kind === 'enum-member') return [type.definition];
  const within = getTypeParts(type).flatMap((part) => findDefinitions(part.type));
  return type.kind === 'named' ? [type.definition, ...within] : within;
}

/** Creates a flat union without duplicates; a single option is returned as it is. */
export function createUnion(options: readonly TypeModel[]): TypeModel {
  const flat = options.flatMap((option) => (option.kind === 'union' ? option.options : [option]));
  const unique = new Map(flat.map((option) => [getTypeKey(option), option]));
  const [only, ...others] = unique.values();
  return only && others.length === 0 ? only : { kind: 'union', options: [...unique.values()] };
}

/** Removes the `undefined` that the compiler adds to optional parameters and properties. */
export function withoutUndefined(type: TypeModel): TypeModel {
  if (type.kind !== 'union') return type;
  return createUnion(
    type.options.filter((option) => option.kind !== 'primitive' || option.name !== 'undefined'),
  );
}

/** Returns equal text for equal models. */
export function getTypeKey(type: TypeModel): string {
  return JSON.stringify(type, (key, value: unknown) => {
    if (key === 'declaredAt') return undefined;
    return typeof value === 'bigint' ? `${value}n` : value;
  });
}
