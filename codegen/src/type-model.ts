import { unreachable } from 'decoraft/internal/base';
import { describeSchema, type TemplateSchema } from 'decoraft/internal/protocol';

/** Why a type cannot cross the wire, or cannot be read. */
export type TypeFault =
  | 'any'
  | 'never'
  | 'unresolved'
  | 'function'
  | 'symbol'
  | 'class'
  | 'promise'
  | 'library'
  | 'added-property'
  | 'type-parameter'
  | 'rest-parameter'
  | 'too-deep';

export type Keyword =
  | 'string'
  | 'number'
  | 'boolean'
  | 'bigint'
  | 'null'
  | 'undefined'
  | 'void'
  | 'never'
  | 'unknown'
  | 'object'
  | '{}';

/**
 * A type as plain data: enough to print it, and to derive the schema that a server checks. Holds no compiler
 * objects.
 */
export type TypeModel =
  | { readonly kind: 'keyword'; readonly name: Keyword }
  | { readonly kind: 'date' }
  | { readonly kind: 'bytes' }
  | { readonly kind: 'secret' }
  | { readonly kind: 'literal'; readonly value: string | number | boolean | bigint }
  | TemplateSchema
  | { readonly kind: 'array'; readonly element: TypeModel; readonly isReadonly: boolean }
  | {
      readonly kind: 'tuple';
      readonly elements: readonly TupleElementModel[];
      readonly isReadonly: boolean;
    }
  | { readonly kind: 'map'; readonly key: TypeModel; readonly value: TypeModel; readonly isReadonly: boolean }
  | { readonly kind: 'set'; readonly element: TypeModel; readonly isReadonly: boolean }
  | {
      readonly kind: 'object';
      readonly properties: readonly PropertyModel[];
      readonly indexes?: readonly IndexModel[];
    }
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
  /**
   * A type that nodes check as the wider `type`, such as a brand. `unchecked` names the difference if values
   * can show it: `the case of letters`.
   */
  | { readonly kind: 'widened'; readonly type: TypeModel; readonly unchecked?: string }
  /** Marked `Unchecked` by the user; clients see `type`. */
  | { readonly kind: 'unchecked'; readonly type: TypeModel }
  /** A type that cannot be sent; `text` is the compiler's name for it, or for its part at `steps`. */
  | {
      readonly kind: 'unsupported';
      readonly fault: TypeFault;
      readonly text: string;
      readonly steps?: string;
    };

export interface TupleElementModel {
  readonly type: TypeModel;
  readonly isOptional: boolean;
  /** If true, `type` is that of each of any number of elements. */
  readonly isRest: boolean;
  readonly label: string | undefined;
}

export interface IndexModel {
  readonly key: TypeModel;
  readonly value: TypeModel;
}

export interface PropertyModel {
  readonly name: string;
  /** Identifies its declaration, if it has one. Not part of the type. */
  readonly declaredAt?: string | undefined;
  /** The member of an enum whose value is the name, if any. */
  readonly enumKey?: TypeModel;
  readonly type: TypeModel;
  readonly isOptional: boolean;
  readonly isReadonly: boolean;
}

/** The module or scope that provides a named type. */
export type TypeSource =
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
  /** The namespaces around it, the outermost first. `origin` then provides that one. */
  readonly namespaces: readonly string[];
  readonly origin: TypeSource;
  readonly isEnum: boolean;
  /** The constant values of an enum, by their names. */
  readonly members?: Readonly<Record<string, string | number>>;
  /** Whether an enum has nothing but {@link members}: no computed member, and no namespace of the same name. */
  readonly isConstant?: boolean;
  /** Unsupported if no checked value has this type, so that it was never read. */
  readonly structure: TypeModel;
}

export type Definitions = ReadonlyMap<string, Definition>;

/** Part of the type of a parameter that accepts `undefined`. */
export const UNDEFINED: TypeModel = { kind: 'keyword', name: 'undefined' };

/**
 * Returns a readable name for a type: for messages, operation tables, and to sort union options independently
 * of the compiler.
 */
export function getTypeName(type: TypeModel, definitions: Definitions): string {
  const name = (inner: TypeModel): string => getTypeName(inner, definitions);
  switch (type.kind) {
    case 'keyword':
      return type.name;
    case 'date':
      return 'Date';
    case 'bytes':
      return 'Uint8Array';
    case 'secret':
      return 'Secret';
    case 'literal':
      return typeof type.value === 'bigint' ? `${type.value}n` : JSON.stringify(type.value);
    case 'template':
      return describeSchema(type);
    case 'unsupported':
      return /^\w+/.exec(type.text)?.[0] ?? type.fault;
    case 'array':
      return type.element.kind === 'union' ? `(${name(type.element)})[]` : `${name(type.element)}[]`;
    case 'tuple':
      return `[${type.elements.map((each) => `${each.isRest ? '...' : ''}${name(each.type)}${each.isOptional ? '?' : ''}`).join(', ')}]`;
    case 'map':
      return `Map<${name(type.key)}, ${name(type.value)}>`;
    case 'set':
      return `Set<${name(type.element)}>`;
    case 'object': {
      const properties = type.properties.map(
        (each) => `${each.name}${each.isOptional ? '?' : ''}: ${name(each.type)}`,
      );
      const indexes = (type.indexes ?? []).map(({ key, value }) => `[key: ${name(key)}]: ${name(value)}`);
      return `{ ${[...properties, ...indexes].join('; ')} }`;
    }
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
    case 'widened':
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

/** Returns the types that nodes check directly within a type. Does not resolve named types. */
export function getTypeParts(type: TypeModel): readonly TypePart[] {
  switch (type.kind) {
    case 'array':
    case 'set':
      return [{ type: type.element, step: '[]' }];
    case 'tuple':
      return type.elements.map((element, at) => ({
        type: element.type,
        step: element.isRest ? '[]' : `[${at}]`,
      }));
    case 'map':
      return [
        { type: type.key, step: ' (key)' },
        { type: type.value, step: ' (value)' },
      ];
    case 'object':
      return [
        ...type.properties.map(({ declaredAt, name, type: part }) => ({
          type: part,
          step: `.${name}`,
          declaredAt,
        })),
        ...(type.indexes ?? []).flatMap(({ key, value }) => [
          { type: key, step: ' (key)' },
          { type: value, step: '[key]' },
        ]),
      ];
    case 'union':
      return type.options.map((option) => ({ type: option, step: '' }));
    case 'widened':
      return [{ type: type.type, step: '' }];
    case 'named':
    case 'unchecked':
    case 'keyword':
    case 'date':
    case 'bytes':
    case 'secret':
    case 'literal':
    case 'template':
    case 'enum-member':
    case 'unsupported':
      return [];
    default:
      return unreachable(type);
  }
}

/** Follows names and brands to the structure of a type. */
export function resolveType(type: TypeModel, definitions: Definitions): TypeModel {
  if (type.kind === 'named') return resolveType(definitions.get(type.definition)!.structure, definitions);
  return type.kind === 'widened' ? resolveType(type.type, definitions) : type;
}

/** A longer type is unreadable. A recursive one without a name also ends here. */
const MAX_WRITTEN_PARTS = 2_000;

/** Whether a client can write exactly this type: the names that it can import, and the structure of others. */
export function isWritable(type: TypeModel, definitions: Definitions): boolean {
  const all = [type];
  for (const next of all) {
    const parts = getWrittenParts(next, definitions);
    if (!parts || all.length + parts.length > MAX_WRITTEN_PARTS) return false;
    all.push(...parts);
  }
  return true;
}

function getWrittenParts(type: TypeModel, definitions: Definitions): readonly TypeModel[] | undefined {
  if (type.kind === 'named' || type.kind === 'enum-member') {
    const { isEnum, origin, structure } = definitions.get(type.definition)!;
    if (origin.kind !== 'not-exported') return type.kind === 'named' ? type.typeArguments : [];
    return isEnum ? undefined : [structure];
  }
  // The compiler treats one declaration with such members differently from an intersection.
  const isMixed = type.kind === 'object' && type.indexes && type.indexes.length + type.properties.length > 1;
  if (isMixed || type.kind === 'widened' || type.kind === 'unsupported') return undefined;
  return type.kind === 'unchecked' ? [type.type] : getTypeParts(type).map((part) => part.type);
}

/** Creates a flat union without duplicates; a single option is returned as it is. */
export function createUnion(options: readonly TypeModel[]): TypeModel {
  const flat = options.flatMap((option) => (option.kind === 'union' ? option.options : [option]));
  const unique = new Map(flat.map((option) => [getTypeKey(option), option]));
  const [only, ...others] = unique.values();
  return others.length > 0
    ? { kind: 'union', options: [...unique.values()] }
    : (only ?? { kind: 'keyword', name: 'never' });
}

/** Removes the `undefined` that the compiler adds to optional parameters and properties. */
export function withoutUndefined(type: TypeModel): TypeModel {
  if (type.kind !== 'union') return type;
  return createUnion(
    type.options.filter((option) => option.kind !== 'keyword' || option.name !== 'undefined'),
  );
}

/** Returns equal text for equal models. */
export function getTypeKey(type: TypeModel): string {
  return JSON.stringify(type, (key, value: unknown) => {
    if (key === 'declaredAt') return undefined;
    return typeof value === 'bigint' || typeof value === 'number' ? [typeof value, String(value)] : value;
  });
}
