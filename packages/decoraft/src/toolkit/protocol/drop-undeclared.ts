/**
 * Removes the properties that the compiler would report as excess in a literal. In a union, it allows the
 * properties of all options, unless a discriminant rules an option out: `{ email } | { phone }` keeps both, and
 * `{ kind: 'mail'; email } | { kind: 'call'; phone }` keeps one. So each part of a value has a list of schemas.
 */
import { getDataKind, MAX_VALUE_DEPTH, MAX_VALUE_ITEMS } from '../base/index.js';
import { type Match, Memo, SchemaMatcher } from './match-schema.js';
import {
  getUnionOptions,
  isPlainObject,
  type NamedTypes,
  type ObjectSchema,
  type PropertySchema,
  type Schema,
} from './schema.js';
import { getElementSchema, getPropertySchemas, toObjectSchema } from './schema-parts.js';
import { getShape, type PropertyShapes, type Shape } from './shapes.js';

type Properties = Record<string, unknown>;

export interface DropOptions {
  /** Tries to give a property the type that another option declares for it. */
  readonly convert?: (value: unknown, schema: Schema) => unknown;
  /** Whether `NaN` and invalid Dates match their types, which decides between the options of a union. */
  readonly takesNaN?: boolean;
  /** Also copies the containers that lose nothing. For a value with proxies, which are slow to read again. */
  readonly copiesAll?: boolean;
}

/**
 * Returns a copy without the undeclared properties at any depth, or `value` itself if it has none. The copy shares
 * the unchanged parts with `value`, which never changes. Takes a time that is proportional to its size.
 *
 * Only a getter of the value can make this throw. A part that does not match its type stays as it is, and the parts
 * around it still lose their undeclared properties. An instance or a cycle stays too, for the encoder to refuse.
 */
export function dropUndeclared(
  schema: Schema,
  types: NamedTypes,
  value: unknown,
  options: DropOptions = {},
): unknown {
  if (typeof value !== 'object' || value === null) return value;
  return new Selection(types, options).select(getShape([schema], types), value);
}

const LITERALS: ReadonlySet<Schema['kind']> = /* @__PURE__ */ new Set(['literal', 'boolean', 'null', 'void']);

class Selection extends SchemaMatcher {
  readonly #types: NamedTypes;
  readonly #convert: DropOptions['convert'];
  readonly #copiesAll: boolean;
  #matches: Memo<Match> | undefined;
  /** The number of containers around the part that is being selected or matched. */
  #depth = 0;
  /** The number of further elements and properties that may be kept. The encoder refuses a value that has more. */
  #itemsLeft = MAX_VALUE_ITEMS;

  constructor(types: NamedTypes, { convert, copiesAll = false, takesNaN = false }: DropOptions) {
    super(types, { takesNaN });
    this.#types = types;
    this.#convert = convert;
    this.#copiesAll = copiesAll;
  }

  /** Remembers each match, because each level of a recursive type compares its parts again. A cycle does not match. */
  override match(schema: Schema, value: unknown): Match {
    const isIndirect = schema.kind === 'reference' || schema.kind === 'union';
    if (isIndirect || typeof value !== 'object') return super.match(schema, value);
    if (this.#depth > MAX_VALUE_DEPTH) return { schema, value };
    this.#matches ??= new Memo();
    this.#depth++;
    const match = this.#matches.get(schema, value, () => super.match(schema, value));
    this.#depth--;
    return match;
  }

  select(shape: Shape, value: unknown): unknown {
    if (typeof value !== 'object' || value === null || shape.keepsAll) return value;
    const kind = getDataKind(value);
    if (kind !== 'object' && kind !== 'array' && kind !== 'map' && kind !== 'set') return value;
    if (kind !== 'object')
      this.#itemsLeft -= Array.isArray(value) ? value.length : (value as ReadonlySet<unknown>).size;
    if (this.#depth > MAX_VALUE_DEPTH) this.#itemsLeft = -1;
    // The encoder will refuse the whole value. Without this end, a cycle with two branches would take 2^256 steps.
    if (this.#itemsLeft < 0) return value;
    const { element, properties } = shape.parts;
    let selected: unknown;
    this.#depth++;
    if (kind === 'object' && properties) selected = this.#selectNamed(properties, value as Properties);
    else if (kind === 'array' && element) selected = this.#selectEach(value as unknown[], () => element);
    else if (kind === 'object' && !isPlainObject(value))
      selected = this.#selectInOptions(shape, { ...value });
    else selected = this.#selectInOptions(shape, value);
    this.#depth--;
    return selected;
  }

  /** Selects the parts of a container by those options of its type that it matches. */
  #selectInOptions({ schemas }: Shape, value: object): unknown {
    const containers = schemas.map((schema) => this.getContainers(schema, value) ?? []);
    const options = containers.length === 1 ? containers[0]! : [...new Set(containers.flat())];
    if (options.length === 0) return value;
    const matches = options.length === 1 ? undefined : this.#matchEach(options, value);
    if (matches?.includes(0) && !this.#copiesAll) return value;
    const fitting = matches ? options.filter((_, at) => typeof matches[at] === 'number') : options;
    const matching = fitting.length > 0 ? fitting : this.#findPossible(options, value);
    if (value instanceof Map) return this.#selectEntries(matching, value);
    if (!isPlainObject(value)) return this.#selectElements(matching, value as unknown[] | Set<unknown>);
    const { properties } = getShape(options, this.#types).parts;
    if (properties) return this.#selectNamed(properties, value);
    const others = options.filter((each) => !matching.includes(each));
    return this.#selectProperties(toObjects(matching), toObjects(others), value);
  }

  #matchEach(options: readonly Schema[], container: object): readonly Match[] {
    // Each match counts the container itself again.
    this.#depth--;
    const matches = options.map((option) => this.match(option, container));
    this.#depth++;
    return matches;
  }

  /** For a value that matches no option, returns the options that no discriminant rules out, or else all. */
  #findPossible(options: readonly Schema[], value: object): readonly Schema[] {
    const objects = toObjects(options);
    const isRuledOut = ({ name, schema }: PropertySchema): boolean =>
      Object.hasOwn(value, name) &&
      !this.#mayAgree(schema, (value as Properties)[name]) &&
      this.#isDiscriminant(name, objects);
    const possible = options.filter((each) => each.kind !== 'object' || !each.properties.some(isRuledOut));
    return possible.length > 0 ? possible : options;
  }

  #fits(schema: Schema, value: unknown): boolean {
    return typeof this.match(schema, value) === 'number';
  }

  #selectEntries(matching: readonly Schema[], map: ReadonlyMap<unknown, unknown>): unknown {
    const maps = matching.filter((schema) => schema.kind === 'map');
    const keyShape = getShape(
      maps.map(({ key }) => key),
      this.#types,
    );
    const valueShape = getShape(
      maps.map(({ value }) => value),
      this.#types,
    );
    const parts: unknown[] = [];
    for (const [key, value] of map) parts.push(key, value);
    const selected = this.#selectEach(parts, (at) => (at % 2 === 0 ? keyShape : valueShape));
    if (selected === parts) return map;
    const copy = new Map<unknown, unknown>();
    for (let at = 0; at < selected.length; at += 2) copy.set(selected[at], selected[at + 1]);
    return copy;
  }

  #selectElements(
    matching: readonly Schema[],
    collection: readonly unknown[] | ReadonlySet<unknown>,
  ): unknown {
    const common = matching.flatMap((schema) => ('element' in schema ? schema.element : []));
    const commonShape = getShape(common, this.#types);
    const tuples = matching.filter((schema) => schema.kind === 'tuple');
    const elements = [...collection];
    const selected = this.#selectEach(elements, (at) => {
      if (tuples.length === 0) return commonShape;
      const own = tuples.flatMap((tuple) => getElementSchema(tuple, at, elements.length) ?? []);
      return getShape([...common, ...own], this.#types);
    });
    if (selected === elements) return collection;
    return collection instanceof Set ? new Set(selected) : selected;
  }

  #selectEach(elements: readonly unknown[], getElementShape: (at: number) => Shape): readonly unknown[] {
    const { length } = elements;
    let copy: unknown[] | undefined = this.#copiesAll ? [] : undefined;
    for (let at = 0; at < length; at++) {
      const element = elements[at];
      const selected = typeof element === 'object' ? this.select(getElementShape(at), element) : element;
      if (!copy && !Object.is(selected, element))
        copy = Array.from({ length: at }, (_, each) => elements[each]);
      copy?.push(selected);
    }
    return copy ?? elements;
  }

  /** Selects the properties of an object whose type has one option for it. Runs for each row of a list, so it must be fast. */
  #selectNamed(
    { names, other, positions, shapes }: PropertyShapes,
    object: Readonly<Properties>,
  ): Readonly<Properties> {
    let copy: Properties | undefined = this.#copiesAll ? {} : undefined;
    let expected = 0;
    for (const name in object) {
      // V8 removes this form of the test from such a loop, but not `Object.hasOwn`.
      if (!Object.prototype.hasOwnProperty.call(object, name)) continue;
      const at = expected < names.length && names[expected] === name ? expected : positions.get(name);
      if (at !== undefined) expected = at + 1;
      const shape = at === undefined ? other : shapes[at];
      if (!shape || (shape.isVoid && object[name] !== undefined)) {
        copy ??= copyBefore(name, object);
        continue;
      }
      if (shape.keepsAll) {
        if (copy) addProperty(copy, name, object[name]);
        continue;
      }
      this.#itemsLeft--;
      const value = object[name];
      const selected = this.select(shape, value);
      if (!Object.is(selected, value)) copy ??= copyBefore(name, object);
      if (copy) addProperty(copy, name, selected);
    }
    return copy ?? object;
  }

  #selectProperties(
    matching: readonly ObjectSchema[],
    others: readonly ObjectSchema[],
    object: object,
  ): unknown {
    const properties = Object.entries(object).map(([name, value]) => ({
      name,
      value: value as unknown,
      own: getAll(matching, name),
    }));
    const declared = properties.filter(({ own }) => own.length > 0);
    // The compiler refuses a value that shares no property with the option that it matches.
    const isWeak = declared.length === 0 && matching.every(({ indexes }) => !indexes);
    let possible = isWeak && !this.#convert ? [] : others;
    for (const { name, value } of declared) {
      const agreeing = possible.filter((option) =>
        option.properties.every((each) => each.name !== name || this.#mayAgree(each.schema, value)),
      );
      if (agreeing.length < possible.length && this.#isDiscriminant(name, [...matching, ...others]))
        possible = agreeing;
    }
    const entries = properties.flatMap(({ name, own, value }) => {
      const schemas = [...own, ...getAll(possible, name)];
      const kept = own.length > 0 ? [value] : this.#admit(schemas, value);
      this.#itemsLeft -= kept.length;
      return kept.map((each) => [name, this.select(getShape(schemas, this.#types), each)] as const);
    });
    const isUnchanged = properties.every(
      ({ value }, at) => at < entries.length && Object.is(entries[at]![1], value),
    );
    return isUnchanged && !this.#copiesAll ? object : Object.fromEntries(entries);
  }

  /** Whether a discriminant leaves an option possible. An object only has to be of the right kind. */
  #mayAgree(schema: Schema, value: unknown): boolean {
    if (value === undefined || this.getContainers(schema, value)?.length !== 0) return true;
    return this.#convert !== undefined && this.#fits(schema, this.#convert(value, schema));
  }

  /** Returns the value of a property that no matching option declares, if another option accepts it. */
  #admit(schemas: readonly Schema[], value: unknown): readonly unknown[] {
    if (schemas.some((schema) => value === undefined || this.#fits(schema, value))) return [value];
    for (const schema of this.#convert ? schemas : []) {
      const converted = this.#convert!(value, schema);
      if (this.#fits(schema, converted)) return [converted];
    }
    return [];
  }

  /** Whether several options name a property, and one allows only literals, or a template. */
  #isDiscriminant(name: string, options: readonly ObjectSchema[]): boolean {
    const named = options.flatMap(({ properties }) => properties.filter((each) => each.name === name));
    const isLiteral = ({ optional, schema }: PropertySchema): boolean =>
      (schema.kind === 'template' && !optional) ||
      getUnionOptions(schema, this.#types).every(({ kind }) => LITERALS.has(kind));
    return named.length > 1 && named.some(isLiteral);
  }
}

/** Copies the properties that precede the one with this name. */
function copyBefore(end: string, object: Readonly<Properties>): Properties {
  const copy: Properties = {};
  for (const name in object) {
    if (name === end) break;
    addProperty(copy, name, object[name]);
  }
  return copy;
}

/** An assignment to `__proto__` would set the prototype. */
function addProperty(object: Properties, name: string, value: unknown): void {
  if (name !== '__proto__') object[name] = value;
  else Object.defineProperty(object, name, { value, configurable: true, enumerable: true, writable: true });
}

const toObjects = (schemas: readonly Schema[]) => schemas.flatMap((schema) => toObjectSchema(schema) ?? []);

const getAll = (options: readonly ObjectSchema[], name: string) =>
  options.flatMap((option) => getPropertySchemas(option, name));
