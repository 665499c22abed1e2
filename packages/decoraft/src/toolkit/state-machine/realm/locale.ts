/** `Intl` and the methods that use it, with `en-US` and UTC as their defaults. Explicit choices still apply. */
import { NativeDate, now } from './dates.js';

const LOCALE = 'en-US';

export type Method = (this: unknown, ...args: unknown[]) => unknown;
type Service = new (locales: unknown, options: unknown) => object;

/** The engine would also use the locale of the process if it supports none of the given ones. */
function withDefaultLocale(locales: unknown): string | string[] {
  if (locales === undefined || locales === LOCALE) return LOCALE;
  return [...Intl.getCanonicalLocales(locales as string[]), LOCALE];
}

function withDefaultZone(options: unknown = {}): unknown {
  if (options === null || (options as Intl.DateTimeFormatOptions).timeZone !== undefined) return options;
  return Object.create(Object(options), { timeZone: { value: 'UTC' } });
}

/** Returns a replacement for a method whose parameters are the locales and the options. */
export function localizeMethod(native: Method, hasZone: boolean): Method {
  return function (locales, options) {
    return native.call(this, withDefaultLocale(locales), hasZone ? withDefaultZone(options) : options);
  };
}

export function createLocaleMethods(prototype: object, names: readonly string[]): Record<string, Method> {
  const hasZone = prototype === NativeDate.prototype;
  return Object.fromEntries(
    names.map((name) => [name, localizeMethod(Reflect.get(prototype, name), hasZone)]),
  );
}

export function createLocaleCompare(): Method {
  const native = Reflect.get(String.prototype, 'localeCompare') as Method;
  // The engine reuses its collator only for a single locale, and a sort passes the same one many times.
  let last: { readonly given: unknown; readonly locale: string } = { given: undefined, locale: LOCALE };
  return function (other, locales, options) {
    if (locales !== last.given || typeof locales === 'object')
      last = { given: locales, locale: Intl.Collator.supportedLocalesOf(withDefaultLocale(locales))[0]! };
    return native.call(this, other, last.locale, options);
  };
}

/** Returns replacements for the constructors of `Intl` that choose a locale. */
export function createIntlServices(): Record<string, Service> {
  const names = Object.getOwnPropertyNames(Intl).filter((name) => Reflect.get(Intl, name).supportedLocalesOf);
  return Object.fromEntries(names.map((name) => [name, wrapService(Reflect.get(Intl, name))]));
}

function wrapService(service: Service): Service {
  const construct = ([locales, options]: unknown[], subclass: Function): object => {
    const hasZone = service.name === 'DateTimeFormat';
    const args = [withDefaultLocale(locales), hasZone ? withDefaultZone(options) : options];
    const instance = Reflect.construct(service, args, subclass) as object;
    if (hasZone) useRealmClock(instance);
    return instance;
  };
  return new Proxy(service, {
    apply: (_service, _this, args) => construct(args, service),
    construct: (_service, args, subclass) => construct(args, subclass),
  });
}

/** Without an argument, a `DateTimeFormat` formats the current time. */
function useRealmClock(formatter: object): void {
  for (const name of ['format', 'formatToParts']) {
    const native = Reflect.get(formatter, name) as Method;
    const value = (date: unknown = now()): unknown => native.call(formatter, date);
    Object.defineProperty(formatter, name, { value, configurable: true, writable: true });
  }
}
