import { compareText, InvariantViolation, unreachable } from 'decoraft/internal/base';
import {
  describeSchema,
  type IndexSchema,
  isTypeKeyword,
  parseSchema,
  type Schema,
} from 'decoraft/internal/protocol';
import {
  type Definitions,
  getTypeName,
  type IndexModel,
  type Keyword,
  type TypeModel,
} from './type-model.js';

const OBJECTS =
  'Date | Uint8Array | unknown[] | Set<unknown> | Map<unknown, unknown> | Record<string, unknown>';

/** The keywords that the notation of tables lacks. */
const EXPANSIONS: Partial<Record<Keyword, string>> = {
  object: OBJECTS,
  '{}': `boolean | number | bigint | string | ${OBJECTS}`,
};

/** Other type arguments would make a name hard to read or to parse. */
const PLAIN_NAME = /^(?:[\p{ID_Continue}$<>,.:;?| ()[\]{}-]|"[\w-]*"){1,80}$/u;

/** Aliases of these types are replaced by the type itself. */
const NAMELESS: ReadonlySet<string> = new Set<TypeModel['kind']>([
  'keyword',
  'literal',
  'template',
  'date',
  'bytes',
  'secret',
  'named',
  'unchecked',
]);

/** Converts types to schemas, and collects the named types that these refer to. */
export class Schemas {
  readonly definitions: Definitions;
  /** Names in the table by the keys of their definitions. */
  readonly #names = new Map<string, string>();
  readonly #taken = new Set<string>();
  readonly #ofUnsupported: (type: TypeModel & { readonly kind: 'unsupported' }) => Schema;

  /** @param ofUnsupported Converts types that cannot be sent. By default they throw. */
  constructor(
    definitions: Definitions,
    ofUnsupported: (type: TypeModel & { readonly kind: 'unsupported' }) => Schema = throwUnsupportedType,
  ) {
    this.definitions = definitions;
    this.#ofUnsupported = ofUnsupported;
  }

  types(): Readonly<Record<string, Schema>> {
    // The names grow in the meantime.
    const types = Array.from(
      this.#names,
      ([key, name]) => [name, this.of(this.definitions.get(key)!.structure)] as const,
    );
    return Object.fromEntries(types.toSorted(([left], [right]) => compareText(left, right)));
  }

  of(type: TypeModel): Schema {
    switch (type.kind) {
      case 'keyword':
        return parseSchema(EXPANSIONS[type.name] ?? type.name);
      case 'date':
      case 'bytes':
      case 'secret':
        return { kind: type.kind };
      case 'literal':
      case 'enum-member':
        return { kind: 'literal', value: type.value };
      case 'template':
        return type;
      case 'array':
      case 'set':
        return { kind: type.kind, element: this.of(type.element) };
      case 'tuple':
        return this.#tuple(type);
      case 'map':
        return { kind: 'map', key: this.of(type.key), value: this.of(type.value) };
      case 'object':
        return this.#object(type);
      case 'union':
        return createUnionSchema(type.options.map((option) => this.of(option)));
      case 'named':
        return this.#named(type);
      case 'unchecked':
        return { kind: 'unknown' };
      case 'widened':
        return this.of(type.type);
      case 'unsupported':
        return this.#ofUnsupported(type);
      default:
        return unreachable(type);
    }
  }

  #object(type: TypeModel & { readonly kind: 'object' }): Schema {
    const properties = type.properties.map((each) => ({
      name: each.name,
      schema: this.of(each.type),
      optional: each.isOptional,
    }));
    if (!type.indexes) return { kind: 'object', properties };
    const indexes = this.#indexes(type.indexes);
    const isRecord = properties.length === 0 && indexes.every(({ key }) => key.kind === 'string');
    return isRecord ? { kind: 'record', value: indexes[0]!.value } : { kind: 'object', properties, indexes };
  }

  /** Keys with different brands are the same at run time. */
  #indexes(models: readonly IndexModel[]): readonly IndexSchema[] {
    const indexes = new Map<string, IndexSchema>();
    for (const model of models) {
      const key = this.of(model.key);
      const value = this.of(model.value);
      const twin = indexes.get(describeSchema(key));
      indexes.set(describeSchema(key), { key, value: twin ? createUnionSchema([twin.value, value]) : value });
    }
    return [...indexes.values()];
  }

  #tuple(type: TypeModel & { readonly kind: 'tuple' }): Schema {
    const elements = type.elements.map((each) => ({ schema: this.of(each.type), optional: each.isOptional }));
    const at = type.elements.findIndex(({ isRest }) => isRest);
    const [rest, ...trailing] = at < 0 ? [] : elements.splice(at).map(({ schema }) => schema);
    return { kind: 'tuple', elements, ...(rest && { rest }), ...(trailing.length > 0 && { trailing }) };
  }

  #named(type: TypeModel & { readonly kind: 'named' }): Schema {
    const { name: declared, structure } = this.definitions.get(type.definition)!;
    if (isNameless(structure)) return this.of(structure);
    if (!this.#names.has(type.definition)) {
      const full = getTypeName(type, this.definitions);
      this.#names.set(type.definition, this.#takeName(PLAIN_NAME.test(full) ? full : declared));
    }
    return { kind: 'reference', name: this.#names.get(type.definition)! };
  }

  /** Types of different files may have the same name, or that of a built-in type. */
  #takeName(wanted: string): string {
    const plain = isTypeKeyword(wanted.replace(/<.*/, '')) ? wanted.replace(/<.*/, '') : wanted;
    let name = plain;
    for (let number = 2; this.#taken.has(name) || isTypeKeyword(name); number++) name = `${plain}${number}`;
    this.#taken.add(name);
    return name;
  }
}

const isNameless = (type: TypeModel): boolean =>
  type.kind === 'widened' ? isNameless(type.type) : NAMELESS.has(type.kind);

function throwUnsupportedType({ text }: TypeModel & { readonly kind: 'unsupported' }): Schema {
  throw new InvariantViolation(`${text} has no schema: the checks should have rejected it`);
}

function createUnionSchema(options: readonly Schema[]): Schema {
  return {
    kind: 'union',
    options: options.flatMap((option) => (option.kind === 'union' ? option.options : [option])),
  };
}
