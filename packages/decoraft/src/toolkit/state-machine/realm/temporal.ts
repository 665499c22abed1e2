/** `Temporal` with the clock of the running call, and with UTC and `en-US` as its defaults. */
import { getRunningRules } from './context.js';
import { now } from './dates.js';
import { localizeMethod, type Method } from './locale.js';

/** Fake timers replace the global. Some browsers lack it, and the simulator also runs there. */
export const NativeTemporal = globalThis.Temporal as typeof Temporal | undefined;

/** The classes by their names, such as `PlainDate`. */
export const TEMPORAL_CLASSES: ReadonlyMap<string, Function> = new Map(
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

/** Returns a replacement for `toLocaleString` of one of the {@link TEMPORAL_CLASSES}. */
export function createLocaleString({ name, prototype }: Function): Method {
  const native: Method = prototype.toLocaleString;
  // A `ZonedDateTime` has its own zone, and throws if the options name one.
  const localized = localizeMethod(native, name !== 'ZonedDateTime');
  return function (...args) {
    // Earlier rules reach these classes through `toTemporalInstant()`. Their logs have the texts of the native method.
    return (getRunningRules() >= 3 ? localized : native).apply(this, args);
  };
}
