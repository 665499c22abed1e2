/** The globals of one release, and its view of the modules of Node.js that have the same members. */
import { LATER_CRYPTO, NODE_CRYPTO, WEB_CRYPTO } from './crypto.js';
import { createDateConstructor, now } from './dates.js';
import { createIntlServices } from './locale.js';
import { getSources } from './context.js';
import { NativeTemporal, NOW } from './temporal.js';

type Members = Record<string, unknown>;

export interface Globals {
  /** These hide the globals of the same names. */
  readonly variables: Members & { readonly Date: unknown; readonly Function: unknown };
  /** Has the globals that code uses by their bare names. Unlike `globalThis`, it throws a `ReferenceError` for a missing one. */
  readonly names: Members;
  /** Returns the realm's version of a module such as `node:crypto`. */
  adaptModule(specifier: string, original: unknown): unknown;
}

/** A symbol, or a path such as `process.env.TZ`. */
export type GlobalProperty = string | symbol;

/** Holds the values that code assigns to properties of global objects. Like its own variables, they end with the call. */
export interface GlobalChanges {
  read(property: GlobalProperty): unknown;
  write(property: GlobalProperty, value: unknown): void;
}

/** The enumerable globals of the platform. The program or one of its libraries has assigned any other. */
const ENUMERABLE_GLOBALS =
  /^(?:(?:set|clear)(?:Timeout|Interval|Immediate)|queueMicrotask|structuredClone|atob|btoa|fetch)$/;

/** The members that replace those of the process, in addition to its clock and its random numbers. */
type Replacements = Partial<Record<'console' | 'crypto' | 'os' | 'process' | 'Temporal' | 'util', Members>>;

/** The members that turn values into texts. They copy the proxies of the state, which this folder does not import. */
type Printers = Record<'console' | 'util', Members>;

function getReplacements(rules: number, { console, util }: Printers): Replacements {
  return {
    ...(rules >= 2 && {
      // Even the console belongs to the rules: copying its arguments counts as a read, which changes the digest.
      console,
      // Packages such as cuid put these values into their IDs.
      os: { hostname: () => 'localhost', networkInterfaces: () => ({}) },
      process: { pid: 1, ppid: 0 },
    }),
    ...(rules >= 3 && {
      crypto: LATER_CRYPTO,
      util,
      ...(NativeTemporal && { Temporal: { Now: copy(NativeTemporal.Now, NOW) } }),
    }),
  };
}

export function createGlobals(rules: number, changes: GlobalChanges, printers: Printers): Globals {
  const replacements = getReplacements(rules, printers);
  const crypto = overlay(globalThis.crypto, WEB_CRYPTO);
  const performance = overlay(globalThis.performance, { now, timeOrigin: 0 });
  const processMembers = {
    ...replacements.process,
    env: divertChanges({ NODE_ENV: 'production', TZ: 'UTC' }, 'process.env', changes),
    hrtime: Object.assign((since?: [number, number]) => readHrtime(since), { bigint: readNanoseconds }),
    // lodash would take its `isMap` and `isSet` from here, which do not recognise the proxies of the state.
    binding: undefined,
    uptime: () => now() / 1_000,
    getBuiltinModule: (name: string) => adaptModule(name, process.getBuiltinModule(name)),
  };
  const modules = new Map<string, Members | undefined>([
    ['crypto', { ...NODE_CRYPTO, ...replacements.crypto, webcrypto: crypto }],
    ['os', replacements.os],
    ['perf_hooks', { performance }],
    ['process', processMembers],
    ['util', replacements.util],
  ]);

  function adaptModule(specifier: string, original: unknown): unknown {
    const members = modules.get(specifier.replace(/^node:/, ''));
    return members ? overlay(original as object, members) : original;
  }

  const standard = overlay(globalThis, {}, listStandardGlobals());
  // cuid2 hashes the names of all globals into its IDs, and each version of Node.js has other names.
  const global = divertChanges(new Proxy(standard, { ownKeys: () => [] }), 'globalThis', changes);
  const variables: Globals['variables'] = {
    Date: divertMethod(createDateConstructor(), 'now', changes),
    Function: createFunctionConstructor(() => variables),
    Intl: copy(Intl, createIntlServices()),
    Math: divertMethod(copy(Math, { random: () => getSources().random() }), 'random', changes),
    ...(replacements.console && { console: overlay(console, replacements.console) }),
    crypto,
    performance,
    process: divertChanges(overlay(globalThis.process ?? {}, processMembers), 'process', changes),
    // A library may keep this function while it loads, and call it with proxies: see `fields/structured-clone.ts`.
    structuredClone: (...args: Parameters<typeof structuredClone>) => structuredClone(...args),
    globalThis: global,
    global,
    self: global,
    // `navigator` would show the locale of the process.
    navigator: undefined,
    Temporal: replacements.Temporal && copy(NativeTemporal!, replacements.Temporal),
  };
  Object.assign(standard, variables);
  const names = new Proxy(global, {
    get(target, name) {
      if (!(name in target)) throw new ReferenceError(`${String(name)} is not defined`);
      return Reflect.get(target, name);
    },
  });
  return { variables, names, adaptModule };
}

/** Returns a view of an object that never writes to it. */
function divertChanges(object: Members, path: string, changes: GlobalChanges): Members {
  const toProperty = (key: string | symbol): GlobalProperty =>
    typeof key === 'symbol' ? key : `${path}.${key}`;
  const write = (key: string | symbol, value: unknown): boolean => {
    changes.write(toProperty(key), { value });
    return true;
  };
  const read = (key: string | symbol) => changes.read(toProperty(key)) as { value: unknown } | undefined;
  return new Proxy(object, {
    get(target, key) {
      const assigned = read(key)?.value;
      return assigned === undefined ? Reflect.get(target, key) : assigned;
    },
    has: (target, key) => key in target || read(key) !== undefined,
    set: (_target, key, value) => write(key, value),
    defineProperty: (_target, key, property) => write(key, property.value ?? property.get?.()),
    deleteProperty(_target, key) {
      changes.write(toProperty(key), undefined);
      return true;
    },
  });
}

/** The same for one method that libraries such as seedrandom replace. A proxy would slow the other methods down. */
function divertMethod<Owner extends object>(owner: Owner, name: string, changes: GlobalChanges): Owner {
  const method: unknown = Reflect.get(owner, name);
  return Object.defineProperty(owner, name, {
    get: () => changes.read(name) ?? method,
    set(value) {
      changes.write(name, value);
    },
  });
}

/** Leaves out settings such as those of zod, which all copies of that library share through `globalThis`. */
function listStandardGlobals(): readonly string[] {
  const assigned = new Set(Object.keys(globalThis).filter((name) => !ENUMERABLE_GLOBALS.test(name)));
  return Object.getOwnPropertyNames(globalThis).filter((name) => !assigned.has(name));
}

const readNanoseconds = (): bigint => BigInt(now()) * 1_000_000n;

function readHrtime([seconds, nanoseconds] = [0, 0]): [number, number] {
  const elapsed = readNanoseconds() - BigInt(seconds) * 1_000_000_000n - BigInt(nanoseconds);
  return [Number(elapsed / 1_000_000_000n), Number(elapsed % 1_000_000_000n)];
}

function copy(original: object, members: Members): Members {
  return Object.assign(Object.create(Object.prototype, Object.getOwnPropertyDescriptors(original)), members);
}

/**
 * Returns an object with these members, which reads the other names from `original`, and never writes to it. It
 * reads them on demand, because many getters of Node.js load a module or print a warning.
 */
function overlay(original: object, members: Members, names = listNames(original)): Members {
  const result: Members = {};
  const flags = { configurable: true, enumerable: true };
  for (const name of names) {
    const get = (): unknown => {
      const value: unknown = Reflect.get(original, name);
      // The methods of native classes refuse any other receiver.
      return typeof value === 'function' && !Object.hasOwn(original, name) ? value.bind(original) : value;
    };
    const set = (value: unknown): void =>
      void Object.defineProperty(result, name, { ...flags, value, writable: true });
    Object.defineProperty(result, name, { ...flags, get, set });
  }
  const tag: unknown = Reflect.get(original, Symbol.toStringTag);
  return Object.assign(result, members, { [Symbol.toStringTag]: tag });
}

/** Includes inherited names. */
function listNames(object: object): readonly string[] {
  const names = [];
  for (const name in object) names.push(name);
  return names;
}

/** Returns a `Function` whose functions see the realm's globals, also as `Function('return this')()`. */
function createFunctionConstructor(getVariables: () => Members): FunctionConstructor {
  const compile = (native: FunctionConstructor, args: string[]): Function => {
    const variables = getVariables();
    const text = native(...args).toString();
    const compiled: Function = native(
      ...Object.keys(variables),
      `return ${text}`,
    )(...Object.values(variables));
    if (!/\bthis\b/.test(text) || text.includes('use strict')) return compiled;
    return new Proxy(compiled, {
      apply: (target, receiver, values) => Reflect.apply(target, receiver ?? variables['globalThis'], values),
    });
  };
  return new Proxy(Function, {
    apply: (native, _this, args) => compile(native, args),
    construct: (native, args, subclass) => Object.setPrototypeOf(compile(native, args), subclass.prototype),
  });
}
