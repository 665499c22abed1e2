import type { BetterAuthOptions } from 'better-auth';
import type { BetterAuthDBSchema, DBFieldAttribute } from 'better-auth/db';
import type { CleanedWhere } from 'better-auth/adapters';
import { DecoraftError, Secret } from 'decoraft/client';
import type { Condition, Fields, Model, Reference, Value } from '../store/records.js';

/** A record as Better Auth passes it to an adapter: under the names of the columns that an SQL table would have. */
export type Row = Record<string, unknown>;

/** Better Auth marks some secrets with `returned: false`. Its schema has no mark for these others. */
const UNMARKED_SECRET =
  /^(verification\.(identifier|value)|deviceCode\.\w+Code|apikey\.key|ssoProvider\.\w+Config)$|(token|secret|password|privateKey)$/i;

/** Other models have an `expiresAt` too, but Better Auth still reads their expired records. */
const EXPIRING_MODELS = new Set(['session', 'verification', 'deviceCode', 'invitation']);

/** For this long, Better Auth can still tell a user that a code has expired, rather than that it is wrong. */
const KEEP_EXPIRED_MS = 3_600_000;

/** Better Auth stores this header with each login, at any length. */
const MAX_USER_AGENT_LENGTH = 256;

const ON_DELETE = {
  cascade: 'cascade',
  'set null': 'clear',
  'set default': 'clear',
  restrict: 'refuse',
  'no action': 'refuse',
} as const;

/**
 * Converts between the rows of Better Auth and the records of one model. Records keep the default names of models and
 * fields, so that machines can read them whatever the options `modelName` and `fields` say.
 */
export class ModelMapping {
  readonly model: Model;
  readonly #attributes: Readonly<Record<string, DBFieldAttribute>>;
  readonly #fieldsByColumn = new Map([['id', 'id']]);

  constructor(schema: BetterAuthDBSchema, name: string, options: BetterAuthOptions) {
    const { fields, indexes = [] } = schema[name]!;
    const unique = indexes.filter((index) => index.unique).map((index) => [...index.fields]);
    // Better Auth would let a user join twice, and then remove only one of her memberships.
    if (name === 'member' && 'organizationId' in fields) unique.push(['organizationId', 'userId']);
    const references: Reference[] = [];
    for (const [field, attributes] of Object.entries(fields)) {
      this.#fieldsByColumn.set(attributes.fieldName || field, field);
      if (attributes.unique) unique.push([field]);
      const parent = attributes.references;
      // A field may also refer to a table of the application, which the store does not have.
      if (!parent || !schema[parent.model]) continue;
      const onDelete = ON_DELETE[parent.onDelete ?? 'cascade'];
      references.push({ field, parentModel: parent.model, parentField: parent.field, onDelete });
    }
    this.#attributes = fields;
    this.model = { name, unique, references, expiry: findExpiry(name, options) };
  }

  toField(column: string): string {
    return this.#fieldsByColumn.get(column) ?? column;
  }

  toFields(row: Row): Fields {
    const given = Object.entries(row).filter(([, value]) => value !== undefined);
    for (const [column, value] of given) this.#checkRequired(this.toField(column), value);
    return Object.fromEntries(
      given.map(([column, value]) => [this.toField(column), this.#toValue(column, value)]),
    );
  }

  toConditions(where: readonly CleanedWhere[] = []): Condition[] {
    return where.map(({ connector, field: column, mode, operator, value }) => ({
      field: this.toField(column),
      operator: toOperator(operator),
      values: listOperands(operator, value).map((each) => this.#toValue(column, each)),
      isAlternative: connector === 'OR',
      ignoresCase: mode === 'insensitive',
    }));
  }

  /** @param select The fields to return; all if it is empty. */
  toRow(fields: Fields, select: readonly string[] = []): Row {
    const row: Row = {};
    for (const [column, field] of this.#fieldsByColumn) {
      const value = fields[field] ?? null;
      if (select.length === 0 || select.includes(field))
        row[column] = value instanceof Secret ? value.reveal() : value;
    }
    return row;
  }

  #checkRequired(field: string, value: unknown): void {
    if (value === null && this.#attributes[field]?.required)
      throw new DecoraftError(
        'InvalidArgument',
        `${this.model.name}.${field} is required; pass a value, not null`,
      );
  }

  #toValue(column: string, value: unknown): Value {
    const field = this.toField(column);
    const { references, returned, type } = this.#attributes[field] ?? {};
    // Machines have the IDs of users as strings, also if Better Auth generates numbers.
    if (references?.field === 'id') return typeof value === 'number' ? String(value) : (value as Value);
    // Better Auth passes on any JSON as the name of a user, and relies on the type of the column.
    if (type === 'string' && (typeof value === 'number' || typeof value === 'boolean'))
      return this.#toValue(column, String(value));
    if (typeof value !== 'string') return value as Value;
    if (type === 'date') return new Date(value);
    if (this.model.name === 'session' && field === 'userAgent') return value.slice(0, MAX_USER_AGENT_LENGTH);
    return returned === false || UNMARKED_SECRET.test(`${this.model.name}.${field}`)
      ? new Secret(value)
      : value;
  }
}

function findExpiry(model: string, { plugins = [], rateLimit = {} }: BetterAuthOptions): Model['expiry'] {
  if (EXPIRING_MODELS.has(model)) return { field: 'expiresAt', keepMs: KEEP_EXPIRED_MS };
  if (model !== 'rateLimit') return undefined;
  const rules = [
    rateLimit,
    ...Object.values(rateLimit.customRules ?? {}),
    ...plugins.flatMap((plugin) => plugin.rateLimit ?? []),
  ];
  const windows = rules.map((rule) => (typeof rule === 'object' ? (rule.window ?? 0) : 0));
  return { field: 'lastRequest', keepMs: 1_000 * Math.max(...windows) + KEEP_EXPIRED_MS };
}

function toOperator(operator: CleanedWhere['operator'] = 'eq'): Condition['operator'] {
  if (operator === 'eq') return 'in';
  return operator === 'ne' ? 'not_in' : operator;
}

/** `undefined` equals nothing, and an array is one value for `eq`. So bad input never selects further records. */
function listOperands(operator: CleanedWhere['operator'], value: unknown): unknown[] {
  if (value === undefined) return [];
  if (!Array.isArray(value)) return [value];
  return operator === 'in' || operator === 'not_in' ? value : [JSON.stringify(value)];
}
