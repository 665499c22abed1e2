/** `Temporal` with the clock of the running call, and with UTC and `en-US` as its defaults. */
import { getRunningRules } from './context.js';
import { now } from './dates.js';
import { localizeMethod, type Method } from './locale.js';

/** Fake timers replace the global. Some browsers lack it, and the simulator also runs there. */
export const NativeTemporal = globalThis.Temporal as typeof Temporal | undefined;

/** The classes by their names, such as `PlainDate`. */
const TEMPORAL_CLASSES: ReadonlyMap<string, Function> = new Map(
  Object.getOwnPropertyNames(NativeTemporal ?? {})
    .map((name) => [name, Reflect.get(NativeTemporal!, name)] as const)
    .filter(([, member]) => typeof member === 'function'),
);

/** Returns `Temporal.PlainDate` for such a value, and `undefined` for any other. Calls no getter of the user. */
export function findTemporalClass(value: object): string | undefined {
  for (const [name, type] of TEMPORAL_CLASSES) if (value instanceof type) return `Temporal.${name}`;
  return undefined;
}

const instant = (): Temporal.Instant => NativeTemporal!.Instant.fromEpochMilliseconds(now());

const zonedDateTimeISO = (zone: Temporal.TimeZoneLike = 'UTC'): Temporal.ZonedDateTime =>
  instant().toZonedDateTimeISO(zone);

/** Replaces the functions of `Temporal.Now`. */
export const NOW: typeof Temporal.Now = {
  instant,
  timeZoneId: () => 'UTC',
  zonedDateTimeISO,
  plainDateTimeISO: (zone) => zonedDateTimeISO(zone).toPlainDateTime(),
  plainDateISO: (zone) => zonedDateTimeISO(zone).toPlainDate(),
  plainTimeISO: (zone) => zonedDateTimeISO(zone).toPlainTime(),
};

/** Returns replacements for the members of the {@link TEMPORAL_CLASSES}, by the objects that own them. */
export function createTemporalMethods(): (readonly [owner: object, methods: object])[] {
  return [...TEMPORAL_CLASSES.values()].flatMap((type) => {
    const { toLocaleString } = type.prototype;
    // A `ZonedDateTime` has its own zone, and throws if the options name one.
    const localized = localizeMethod(toLocaleString, type.name !== 'ZonedDateTime');
    const groups: (readonly [object, object])[] = [
      [type.prototype, { toLocaleString: selectByRules(toLocaleString, localized) }],
    ];
    const from: Method = Reflect.get(type, 'from');
    if ('calendarId' in type.prototype)
      groups.push([type, { from: selectByRules(from, refuseCalendars(from)) }]);
    return groups;
  });
}

/** Earlier rules reach the classes through `toTemporalInstant()`. Their logs have the results of the native method. */
function selectByRules(native: Method, replacement: Method): Method {
  return function (...args) {
    return (getRunningRules() >= 3 ? replacement : native).apply(this, args);
  };
}

/**
 * A caller could choose the calendar through a text or an object. Its data may differ between nodes. And counting the months of a
 * lunar calendar can take minutes in one native call, which no time limit can stop.
 */
function refuseCalendars(from: Method): Method {
  return (item, options) => {
    const value = from(item, options) as { readonly calendarId: string };
    if (value.calendarId === 'iso8601') return value;
    throw new RangeError(
      `a machine only reads dates of the ISO calendar, got ${value.calendarId}; remove the [u-ca=…] or the calendar`,
    );
  };
}
