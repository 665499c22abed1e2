/** `Date` as it behaves in a process whose time zone is UTC, with the clock of the running call. */
import { getSources } from './context.js';

/** Fake timers and the simulator replace the global. */
export const NativeDate = Date;

const ISO_TIME = /^[\d+-]+T[\d:.]+(?<zone>Z|[+-][\d:]+)?$/i;
const ISO_DAY = /^(?:\d{4}|[+-]\d{6})(?:-\d\d){0,2}$/;
const ZONE_NAME = /(?<![a-z])(?:Z|UTC?|GMT|[ECMP][SD]T)(?![a-z])/i;
/** Only counts after a time or a zone. Does not match the hyphens within a date such as `1-Mar-2030`. */
const OFFSET = /(?:\+|-(?<=(?::[\d.]{1,12}|[^\da-z]|[ap]m|Z|UTC?|GMT)-))\d+(?::\d+)?/i;

/** Returns a constructor of ordinary dates. */
export function createDateConstructor(): DateConstructor {
  function RealmDate(...args: unknown[]): Date | string {
    if (!new.target) return toText(new NativeDate(now()));
    const timeMs = toTime(args);
    getSources().noteDate?.(new NativeDate(timeMs).getTime());
    return new.target === RealmDate
      ? new NativeDate(timeMs)
      : Reflect.construct(NativeDate, [timeMs], new.target);
  }
  Object.defineProperties(RealmDate, Object.getOwnPropertyDescriptors(NativeDate));
  return Object.assign(RealmDate, { now, parse }) as unknown as DateConstructor;
}

/** Log time may have a fraction, but `Date.now` never has. */
export const now = (): number => Math.floor(getSources().now());

/** Converts the arguments of the constructor (ECMA-262, §21.4.2.1). */
function toTime(args: readonly unknown[]): number {
  if (args.length === 0) return now();
  if (args.length > 1) return NativeDate.UTC(...(args as [number, number]));
  const [given] = args;
  const value = given instanceof NativeDate ? given : toPrimitive(given);
  return typeof value === 'string' ? parse(value) : (value as number);
}

function toPrimitive(value: unknown): unknown {
  if (Object(value) !== value) return value;
  const convert = (value as Partial<Date>)[Symbol.toPrimitive];
  // With the hint `number`, the method of dates does the ordinary conversion of any object.
  return convert
    ? convert.call(value, 'default')
    : NativeDate.prototype[Symbol.toPrimitive].call(value, 'number');
}

/** The engine only receives texts that end with a zone, so that not even a malformed one is read as local time. */
function parse(given: unknown): number {
  const [text = ''] = String(given).split('\0', 1);
  const iso = ISO_TIME.exec(text);
  if (iso) return NativeDate.parse(iso.groups!['zone'] ? text : `${text}Z`);
  const dayMs = ISO_DAY.test(text) ? NativeDate.parse(`${text}T00:00Z`) : NaN;
  if (!Number.isNaN(dayMs)) return dayMs;
  const plain = removeComments(text);
  const fromNumber = sliceFrom(plain, /\d/);
  const [name = 'UTC'] = ZONE_NAME.exec(fromNumber) ?? [];
  const [offset] = OFFSET.exec(sliceFrom(fromNumber, /:|Z|UT|GMT/i)) ?? [];
  return NativeDate.parse(`${plain} ${offset ? `UTC${offset}` : name}`);
}

/** Replaces text in parentheses with a space. Comments may be nested, and need not end. */
function removeComments(text: string): string {
  let depth = 0;
  return text.replaceAll(/[()]|[^()]+/g, (part) => {
    if (part === '(') depth += 1;
    if (depth === 0) return part;
    if (part === ')') depth -= 1;
    return ' ';
  });
}

function sliceFrom(text: string, pattern: RegExp): string {
  const start = text.search(pattern);
  return start < 0 ? '' : text.slice(start);
}

const UTC_TEXT = /^(\w+), (\d+) (\w+) (-?\d+) (\S+) GMT$/;

function toDayText(date: Date): string {
  return date.toUTCString().replace(UTC_TEXT, '$1 $3 $2 $4');
}

function toTimeText(date: Date): string {
  return date.toUTCString().replace(UTC_TEXT, '$5 GMT+0000 (Coordinated Universal Time)');
}

function toText(date: Date): string {
  return Number.isNaN(date.getTime()) ? 'Invalid Date' : `${toDayText(date)} ${toTimeText(date)}`;
}

function getUtcTwin(name: string): unknown {
  return Reflect.get(NativeDate.prototype, name.replace(/^[gs]et/, '$&UTC'));
}

/** Returns replacements for the methods of `Date.prototype` that use local time. */
export function createUtcMethods(): Record<string, unknown> {
  const parts = ['FullYear', 'Month', 'Date', 'Hours', 'Minutes', 'Seconds', 'Milliseconds'];
  const names = ['getDay', ...parts.flatMap((part) => [`get${part}`, `set${part}`])];
  return {
    ...Object.fromEntries(names.map((name) => [name, getUtcTwin(name)])),
    getTimezoneOffset(this: Date) {
      return Number.isNaN(this.getTime()) ? NaN : 0;
    },
    getYear(this: Date) {
      return this.getUTCFullYear() - 1900;
    },
    setYear(this: Date, given: number) {
      const year = Math.trunc(given);
      return this.setUTCFullYear(year >= 0 && year <= 99 ? 1900 + year : year);
    },
    toString(this: Date) {
      return toText(this);
    },
    toDateString(this: Date) {
      return toDayText(this);
    },
    toTimeString(this: Date) {
      return toTimeText(this);
    },
  };
}
