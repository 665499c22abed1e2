/** Exchanges the members of built-in objects that depend on the time zone, the locale or the memory of the process. */
import { createUtcMethods, NativeDate } from './dates.js';
import { createLocaleCompare, createLocaleMethods } from './locale.js';
import { createTemporalMethods } from './temporal.js';

/** Libraries reach these through instances too, as in `new date.constructor(text)`. */
interface Constructors {
  readonly Date: unknown;
  readonly Function: unknown;
}

/** Reads or writes all exchanged properties. The first two values are the {@link Constructors}. */
interface Exchange {
  readonly read: (values: unknown[]) => void;
  readonly write: (values: readonly unknown[]) => void;
  readonly writeConstructors: (values: readonly unknown[]) => void;
  readonly isInPlace: (values: readonly unknown[]) => boolean;
  readonly replacements: unknown[];
}

let exchange: Exchange | undefined;
/** Read again for each call, because the program may install a polyfill at any time. */
const originals: unknown[] = [];
/** True from before the first write until after the last, because a timeout may end a nested call anywhere. */
let isExchanged = false;
/** Set only while all replacements are in place. A nested call of the same release then writes nothing. */
let installed: Constructors | undefined;

export function installMethods(constructors: Constructors): void {
  if (constructors === installed) return;
  const hasMethods = installed !== undefined;
  installed = undefined;
  exchange ??= createExchange();
  const { read, replacements, write, writeConstructors } = exchange;
  if (!isExchanged) read(originals);
  isExchanged = true;
  replacements[0] = constructors.Date;
  replacements[1] = constructors.Function;
  // All releases share the methods, so a call from one to another only changes the constructors.
  (hasMethods ? writeConstructors : write)(replacements);
  installed = constructors;
}

/** Makes the next {@link installMethods} write all methods again, if a call has assigned one of them. */
export function forgetChangedMethods(): void {
  if (installed && !exchange!.isInPlace(exchange!.replacements)) installed = undefined;
}

export function restoreMethods(): void {
  installed = undefined;
  if (isExchanged) exchange!.write(originals);
  isExchanged = false;
}

function localize(prototype: object, ...names: string[]) {
  return [prototype, createLocaleMethods(prototype, names)] as const;
}

const allocateZeros = (size: number): Buffer => Buffer.alloc(size);

function createExchange(): Exchange {
  const groups: (readonly [prototype: object, methods: object])[] = [
    [NativeDate.prototype, { constructor: undefined }],
    [Function.prototype, { constructor: undefined }],
    [NativeDate.prototype, createUtcMethods()],
    [String.prototype, { localeCompare: createLocaleCompare() }],
    localize(NativeDate.prototype, 'toLocaleString', 'toLocaleDateString', 'toLocaleTimeString'),
    localize(String.prototype, 'toLocaleLowerCase', 'toLocaleUpperCase'),
    localize(Number.prototype, 'toLocaleString'),
    localize(BigInt.prototype, 'toLocaleString'),
    ...createTemporalMethods(),
  ];
  // A small Buffer is otherwise a view of a pool, so `Buffer.from(text).buffer` would have other data of the process.
  if (typeof Buffer === 'function')
    groups.push([Buffer, { poolSize: 0, allocUnsafe: allocateZeros, allocUnsafeSlow: allocateZeros }]);
  const prototypes = groups.map(([prototype]) => prototype);
  const parameters = groups.map((_, at) => `prototype${at}`);
  const places = groups.flatMap(([, methods], at) =>
    Object.keys(methods).map((name) => `${parameters[at]}.${name}`),
  );
  // One statement for each property is ten times as fast as a loop, which would take 2 µs of each call.
  const compile = (statements: readonly string[]) =>
    // oxlint-disable-next-line no-implied-eval -- The text has only the names above.
    new Function(...parameters, `'use strict'; return (values) => { ${statements.join(';')} };`)(
      ...prototypes,
    );
  const writes = places.map((place, at) => `${place} = values[${at}]`);
  return {
    read: compile(places.map((place, at) => `values[${at}] = ${place}`)),
    write: compile(writes),
    writeConstructors: compile(writes.slice(0, 2)),
    isInPlace: compile([`return ${places.map((place, at) => `${place} === values[${at}]`).join(' && ')}`]),
    replacements: groups.flatMap(([, methods]) => Object.values(methods)),
  };
}
