/**
 * Turns the values of other programs into the JSON of a dump. The type of the receiving field decides what a text means:
 * `t` is true for a boolean, and `{a,b}` is PostgreSQL's spelling of an array. A value that does not fit stays as it is,
 * so that the check of types describes it. An error only quotes what was meant as a number, a date or a boolean,
 * because any other value may be a secret.
 */
import { type DeclaredType, findTag, getColumnType, readJson } from 'decoraft/internal/features/dump';
import { isPlainObject } from 'decoraft/internal/protocol';
import { showText } from './header.js';

/** A number with all its digits, which a JavaScript number might lose. */
export interface Decimal {
  readonly $decimal: string;
}

export const TEXT_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?/gis;
/** A fraction, an exponent or 16 digits. May also match within a text. */
const END_OF_UNSAFE_NUMBER = /\d(?:\.\d+|e[+-]?\d+|\d{15})\s*(?:[,\]}]|$)/i;
const ARRAY_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}]|[^{},"\s](?:[^{},"]*[^{},"\s])?/gs;
const DECIMAL = /^[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?$/i;
const TIME = /^([+-]?\d+-\d\d-\d\d)[ T]([\d:.]+) ?(?:(Z|UTC)|([+-])(\d\d)(?::?(\d\d))?(?::(\d\d))?)?$/i;

const MONGO_TAG = /^\$(?:oid|number(?:Int|Long|Double|Decimal)|binary|uuid|timestamp|regularExpression)$/;

/** How to spell each type whose spelling differs between countries. No other spelling is guessed. */
const SPELLINGS: Readonly<Record<string, string>> = {
  number:
    'a number; write it as in 1234.5, with a decimal point, and without units or separators of thousands',
  bigint: 'a bigint; write it as in 1234, without a fraction, units or separators of thousands',
  boolean: 'a boolean; write true or false',
  date:
    'a Date; write YYYY-MM-DD, or a time with its offset as in 2026-03-01T14:30:00Z, ' +
    "or name its format in --sql, as in: strptime(column, ['%d.%m.%y', '%d.%m.%Y'])::date",
};

/** Like `JSON.parse`, but a number that it might change becomes a {@link Decimal}. Returns `undefined` for other texts. */
export function parseExactJson(text: string): unknown {
  if (!END_OF_UNSAFE_NUMBER.test(text)) return tryParseJson(text);
  return tryParseJson(
    text.replaceAll(TEXT_OR_NUMBER, (token) => (isSafeToken(token) ? token : `{"$decimal":"${token}"}`)),
  );
}

const isSafeToken = (token: string): boolean => token[0] === '"' || /^-?\d{1,15}$/.test(token);

export function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Returns the digits of a {@link Decimal} or of a safe integer. */
export function findDigits(value: unknown): string | undefined {
  if (Number.isSafeInteger(value) && !Object.is(value, -0)) return String(value);
  const isDecimal =
    isPlainObject(value) && typeof value['$decimal'] === 'string' && Object.keys(value).length === 1;
  return isDecimal ? (value['$decimal'] as string) : undefined;
}

/** Returns the digits of each {@link Decimal} in a value that a JavaScript number cannot hold. */
export function listInexactNumbers(value: unknown): readonly string[] {
  const digits = findDigits(value);
  if (digits !== undefined) return isExact(digits, Number(digits)) ? [] : [digits];
  return typeof value === 'object' && value !== null ? Object.values(value).flatMap(listInexactNumbers) : [];
}

/** Like {@link adaptValue}, for a file in which every cell is a text or empty. */
export function adaptCsvCell(cell: unknown, type: DeclaredType): unknown {
  const columnType = getColumnType(type);
  // Spreadsheets write an empty text without quotes.
  if (cell === null && columnType === 'string' && type.kinds.size === 1) return '';
  const json =
    typeof cell === 'string' && columnType === 'json' && takesText(type) ? parseExactJson(cell) : undefined;
  return adaptValue(json === undefined ? cell : json, type);
}

/** @throws Error for a number that would lose digits, a time without its zone, and a spelling of another country. */
export function adaptValue(value: unknown, type: DeclaredType): unknown {
  const { kinds } = type;
  const digits = findDigits(value);
  if (digits !== undefined) return adaptNumber(digits, type);
  if (typeof value === 'string') return takesText(type) ? value : adaptText(value, type);
  if (Array.isArray(value)) {
    if (type.readKind(value) === 'map') return adaptEntries(value, type);
    // `decoraft sql` prints a record as pairs.
    if (kinds.has('object') && !kinds.has(type.readKind(value)) && value.every(isPair))
      return { $object: adaptProperties(Object.fromEntries(value), type) };
    return value.map((element, at) => adaptValue(element, type.ofElement(at, value.length)));
  }
  if (!isPlainObject(value)) return value;
  const tag = findTag(value);
  const [content] = Object.values(value);
  if (tag === 'date') assertNoMongoTag(content);
  else if (!kinds.has('unknown')) assertNoMongoTag(value);
  if (tag === 'map' && Array.isArray(content)) {
    const isRecord = kinds.has('object') && !kinds.has('map');
    return isRecord ? adaptValue(Object.fromEntries(content), type) : { $map: adaptEntries(content, type) };
  }
  if (tag === 'object') return { $object: adaptProperties(Object(content), type) };
  if (tag !== undefined) return Array.isArray(content) ? { [`$${tag}`]: adaptValue(content, type) } : value;
  if (kinds.has('map') && !kinds.has('object')) return { $map: adaptEntries(Object.entries(value), type) };
  return adaptProperties(value, type);
}

/** @param place Precedes the message. @throws Error for a value of MongoDB's Extended JSON, such as `{ "$oid": "…" }`. */
export function assertNoMongoTag(value: unknown, place = ''): void {
  const [name = ''] = isPlainObject(value) ? Object.keys(value) : [];
  if (!MONGO_TAG.test(name)) return;
  // A column of numbers or dates mixes several forms, so a path in a query would turn some of its values into NULL.
  const remedy = 'export with mongoexport --type=csv --fields=…, and import that file';
  throw new Error(`${place}has a value in the Extended JSON of MongoDB, with ${name}; ${remedy}`);
}

const takesText = ({ kinds }: DeclaredType): boolean =>
  kinds.has('string') || kinds.has('secret') || kinds.has('unknown');

const isPair = (value: unknown): value is [string, unknown] =>
  Array.isArray(value) && value.length === 2 && typeof value[0] === 'string';

const takesNull = ({ kinds }: DeclaredType): boolean =>
  kinds.has('null') || kinds.has('undefined') || kinds.has('unknown');

/** A struct of SQL has NULL where an object lacks the property. */
function adaptProperties(object: object, type: DeclaredType): object {
  const copy: Record<string, unknown> = { ...object };
  for (const name of Object.keys(copy)) {
    const partType = type.ofProperty(name);
    if (copy[name] === null && !takesNull(partType)) delete copy[name];
    else copy[name] = adaptValue(copy[name], partType);
  }
  return copy;
}

function adaptEntries(entries: readonly unknown[], type: DeclaredType): readonly unknown[] {
  return entries.map((entry) =>
    Array.isArray(entry)
      ? entry.map((side, at) => adaptValue(side, type.ofEntries(at === 0 ? 'key' : 'value')))
      : entry,
  );
}

/** Returns the text if the type has no rules of spelling, or if a dump spells its values that way. */
function checkSpelling(text: string, type: DeclaredType, given = text): string {
  const spelling = SPELLINGS[getColumnType(type)];
  if (spelling === undefined || typeof readJson(text, type) !== 'string') return text;
  throw new Error(`${showText(given)} must be ${spelling}`);
}

/** Only receives the texts for a type that takes none, so the spaces around them have no meaning. */
function adaptText(padded: string, type: DeclaredType): unknown {
  const { kinds } = type;
  const text = padded.trim();
  // Some programs put each cell in quotes, also an empty one. For bytes, that is the Base64 of no bytes.
  if (text === '' && !kinds.has('bytes')) return null;
  if (kinds.has('bigint') && /^-?\d+$/.test(text)) return { $bigint: String(BigInt(text)) };
  if ((kinds.has('number') || kinds.has('bigint')) && DECIMAL.test(text)) return adaptNumber(text, type);
  if (kinds.has('boolean') && /^(?:t|true|y|yes|on|1)$/i.test(text)) return true;
  if (kinds.has('boolean') && /^(?:f|false|n|no|off|0)$/i.test(text)) return false;
  if (kinds.has('date') && TIME.test(text)) return checkSpelling(adaptTime(text), type, text);
  if (kinds.has('bytes') && /^\\x[\da-f]*$/i.test(text) && text.length % 2 === 0)
    return { $bytes: Buffer.from(text.slice(2), 'hex').toString('base64') };
  if (getColumnType(type) !== 'json') return checkSpelling(text, type);
  const isList = (kinds.has('array') || kinds.has('set')) && !kinds.has('object');
  const parsed = (isList ? parsePostgresArray(text) : undefined) ?? parseExactJson(text);
  return parsed === undefined ? text : adaptValue(parsed, type);
}

function adaptNumber(digits: string, type: DeclaredType): unknown {
  const { kinds } = type;
  const number = Number(digits);
  const takesNumber = kinds.has('number') || kinds.has('unknown');
  if (takesNumber && isExact(digits, number)) return number;
  const whole = /^([+-]?\d+)(?:\.0*)?$/.exec(digits)?.[1];
  if (kinds.has('bigint') && whole !== undefined) return { $bigint: String(BigInt(whole)) };
  if (takesNumber)
    throw new Error(
      `a number would lose some of the digits of ${showText(digits)}; store a bigint or a string, or cast it to DOUBLE in --sql`,
    );
  if (kinds.has('boolean') && (digits === '0' || digits === '1')) return digits === '1';
  if (takesText(type)) return digits;
  checkSpelling(digits, type);
  return number;
}

/** Whether the number has all the digits of its text. So 0.1 is exact, although no binary fraction equals it. */
function isExact(text: string, number: number): boolean {
  if (text === String(number)) return true;
  const given = getSignificantDigits(text);
  if (given === getSignificantDigits(String(number))) return true;
  // Some programs print 17 digits, even if fewer identify the number.
  return !Number.isInteger(number) && given === getSignificantDigits(number.toPrecision(17));
}

const getSignificantDigits = (text: string): string =>
  text.replaceAll(/e.*|\D/gi, '').replaceAll(/^0+|0+$/g, '');

/** Returns the form of RFC 3339. PostgreSQL writes `2026-03-01 14:30:00+01`, and offsets with seconds for old dates. */
function adaptTime(text: string): string {
  const [, day, time, utc, sign, hours, minutes = '00', seconds] = TIME.exec(text)!;
  if (utc) return `${day}T${time}Z`;
  if (!sign)
    throw new Error(
      `the time ${showText(text)} has no offset; name its zone in --sql, as in: column::timestamp at time zone 'UTC'`,
    );
  const standard = `${day}T${time}${sign}${hours}:${minutes}`;
  if (!seconds) return standard;
  return new Date(Date.parse(standard) - 1_000 * Number(sign + seconds)).toJSON() ?? text;
}

/** Reads a text such as `{{a,"b c"},{NULL,"NULL"}}`. Returns `undefined` for any other. */
function parsePostgresArray(text: string): unknown {
  if (!text.startsWith('{')) return undefined;
  const json = text.replaceAll(ARRAY_TOKEN, (token) => {
    if (token === '{' || token === '}') return token === '{' ? '[' : ']';
    if (token.toUpperCase() === 'NULL') return 'null';
    const content = token[0] === '"' ? token.slice(1, -1) : token;
    return JSON.stringify(content.replaceAll(/\\(.)/gs, '$1'));
  });
  return tryParseJson(json);
}
