import { DecoraftError, findSecrets, type OrderedKey } from '../../../base/index.js';
import {
  canonicalKey,
  checkValue,
  describeSchema,
  findFieldType,
  findTableSchema,
  fromJson,
  getElementSchema,
  getPropertySchemas,
  getUnionOptions,
  isPlainObject,
  type NamedTypes,
  parseRowKey,
  type Schema,
  type StateTypes,
  toJson,
  toObjectSchema,
} from '../../../protocol/index.js';
import type { AnyTable } from '../../api/table.js';
import { toRejection } from '../../instances/operation.js';
import type { Semantics } from '../../semantics/versions.js';
import { getTable } from '../../fields/table-fields.js';

/** A property of an object, an element of an array, or an entry of a Map. */
interface Place {
  readonly container: object;
  readonly key: string | number;
  readonly schema: Schema;
}

/** A copy of a row. An edit changes the copy, and then stores it in the table. */
interface Row {
  readonly table: AnyTable;
  readonly key: OrderedKey;
  readonly value: unknown;
}

/** One value in the fields or rows of an instance, with its declared type. Depends only on replicated state. */
export class ValueSlot {
  readonly #where: string;
  readonly #limits: Semantics['edits'];
  readonly #types: NamedTypes;
  readonly #place: Place;
  /**
   * The outermost container with several possible types. Only a check of all its parts shows that they fit
   * together.
   */
  readonly #union: Place | undefined;
  readonly #row: Row | undefined;

  /**
   * @param path A field, and then properties, indexes and keys.
   * @param where Names the value in errors.
   * @throws DecoraftError `NotFound`; `InvalidArgument` if the value cannot be edited.
   */
  constructor(
    instance: object,
    state: StateTypes,
    [field = '', ...segments]: readonly string[],
    where: string,
    limits: Semantics['edits'],
  ) {
    this.#limits = limits;
    this.#where = where;
    const type = findFieldType(state, field);
    if (!type) throw new DecoraftError('NotFound', `${where}: the group stores no field ${field}`);
    const table = findTableSchema(type.schema);
    let place: Place = { container: instance, key: field, schema: type.schema };
    if (table) {
      this.#row = this.#readRow(getTable(instance, field), segments.shift());
      place = { container: this.#row, key: 'value', schema: table.value };
    }
    for (const segment of segments) {
      if (this.#row) thaw(place);
      const container = readPlace(place);
      const key = findKey(container, segment);
      if (key === undefined)
        throw new DecoraftError(
          'NotFound',
          `${where} is gone, or has no name of its own; edit the value that contains it`,
        );
      const options = getUnionOptions(place.schema, type.types);
      const schemas = options.flatMap((option) => listPartSchemas(option, container, key));
      const containerCount = options.filter(({ kind }) => kind !== 'void' && kind !== 'null').length;
      if (containerCount > 1 || schemas.length > 1) this.#union ??= place;
      const schema: Schema = schemas.length === 1 ? schemas[0]! : { kind: 'union', options: schemas };
      place = { container: container as object, key, schema };
    }
    this.#types = type.types;
    this.#place = place;
    this.#assertEditable();
  }

  get type(): string {
    return describeSchema(this.#place.schema);
  }

  get json(): string {
    return toJson(readPlace(this.#place));
  }

  /**
   * Replaces the value. Must run in a transaction, because it may throw after the change.
   *
   * @throws DecoraftError `InvalidArgument` unless the text is JSON of the declared type.
   */
  write(json: string): void {
    const { schema } = this.#place;
    const value = this.#parse(json);
    if (!isSmall(value, this.#limits)) throw this.#refuse('the new value is too large; call a command');
    if (checkValue(schema, this.#types, value, this.#where) !== value)
      throw this.#refuse(`the new value has a property that ${this.type} does not declare; remove it`);
    if (!writePlace(this.#place, value)) throw this.#refuse('it is frozen; edit the value that contains it');
    if (this.#union) checkValue(this.#union.schema, this.#types, readPlace(this.#union), this.#where);
    if (this.#row) this.#storeRow(this.#row);
  }

  #readRow(table: AnyTable, segment: string | undefined): Row {
    if (segment === undefined) throw this.#refuse('a whole table cannot be edited; edit one of its rows');
    const key = parseRowKey(segment);
    if (key === undefined || !table.has(key))
      throw new DecoraftError('NotFound', `${this.#where}: the table has no such row; check its key`);
    return { table, key, value: table.get(key) };
  }

  /** The indexes of the table may refuse the row. */
  #storeRow({ key, table, value }: Row): void {
    try {
      table.set(key, value);
    } catch (thrown) {
      throw toRejection(thrown, this.#where);
    }
  }

  #assertEditable(): void {
    const value = readPlace(this.#place);
    if (!isSmall(readPlace(this.#union ?? this.#place), this.#limits))
      throw this.#refuse('the value is too large to check; edit one of its parts, or call a command');
    // An edit is JSON in the log. It would replace a secret by its mask, or show the new text to all
    // operators.
    if (findSecrets(value).length > 0 || this.#takesTextOnlyAsSecret())
      throw this.#refuse(
        'a secret cannot be edited; edit the values next to it one by one, or call a command',
      );
    // A single value is replaced as a whole, so even a damaged one, such as NaN, can be corrected.
    if (typeof value !== 'object' || value instanceof Date) return;
    if (canonicalKey(this.#parse(this.json)) !== canonicalKey(value))
      throw this.#refuse('JSON would change some parts of the value; edit one part at a time');
  }

  /** True for a type such as `Secret | undefined`: even while it is empty, it must not invite a text. */
  #takesTextOnlyAsSecret(): boolean {
    const kinds = getUnionOptions(this.#place.schema, this.#types).map(({ kind }) => kind);
    return kinds.includes('secret') && !kinds.includes('string');
  }

  /** JSON has the same form for a string, a date and a secret. A date stays a date, and no text becomes a secret. */
  #parse(json: string): unknown {
    let parsed: unknown;
    try {
      parsed = JSON.parse(json);
    } catch {
      throw this.#refuse(`${json.slice(0, 40)} is not JSON; put a string in double quotes`);
    }
    if (readPlace(this.#place) instanceof Date) {
      const date = fromJson(parsed, { kind: 'date' }, this.#types);
      if (date instanceof Date) return date;
    }
    return fromJson(parsed, this.#place.schema, this.#types, { createsSecrets: false });
  }

  #refuse(problem: string): DecoraftError {
    return new DecoraftError('InvalidArgument', `${this.#where}: ${problem}`);
  }
}

function readPlace({ container, key }: Place): unknown {
  return container instanceof Map ? container.get(key) : Reflect.get(container, key);
}

/** Returns false if the container is frozen. */
function writePlace({ container, key }: Place, value: unknown): boolean {
  if (!(container instanceof Map)) return Reflect.set(container, key, value);
  container.set(key, value);
  return true;
}

/** Replaces an object or array of a row, which is frozen, by a copy that can be changed. */
function thaw(place: Place): void {
  const value = readPlace(place);
  if (Array.isArray(value)) writePlace(place, value.slice());
  else if (isPlainObject(value)) writePlace(place, { ...value });
}

/** Returns the key of an existing part. */
function findKey(container: unknown, segment: string): string | number | undefined {
  const numbers = String(Number(segment)) === segment ? [Number(segment)] : [];
  if (container instanceof Map) return [segment, ...numbers].find((key) => container.has(key));
  if (Array.isArray(container)) return numbers.find((index) => Object.hasOwn(container, index));
  return isPlainObject(container) && Object.hasOwn(container, segment) ? segment : undefined;
}

/** Returns the types that a schema declares for a part; none if the container is of another kind. */
function listPartSchemas(schema: Schema, container: unknown, key: string | number): readonly Schema[] {
  if (schema.kind === 'unknown') return [schema];
  if (container instanceof Map) return schema.kind === 'map' ? [schema.value] : [];
  if (!Array.isArray(container)) {
    const object = toObjectSchema(schema);
    return object ? getPropertySchemas(object, String(key)) : [];
  }
  if (schema.kind === 'array') return [schema.element];
  const element = schema.kind === 'tuple' && getElementSchema(schema, Number(key), container.length);
  return element ? [element] : [];
}

/** Stops at the limits, so it also ends for a cycle. */
function isSmall(
  value: unknown,
  limits: Semantics['edits'],
  budget = { left: limits.maxSize },
  depth = 0,
): boolean {
  const isBinary = ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
  budget.left -= 1;
  if (typeof value === 'string') budget.left -= value.length;
  if (isBinary) budget.left -= value.byteLength;
  if (budget.left < 0 || depth > limits.maxDepth) return false;
  if (typeof value !== 'object' || value === null || isBinary) return true;
  const isCollection = Array.isArray(value) || value instanceof Map || value instanceof Set;
  const parts: Iterable<unknown> = isCollection ? value : Object.entries(value);
  for (const part of parts) if (!isSmall(part, limits, budget, depth + 1)) return false;
  return true;
}
