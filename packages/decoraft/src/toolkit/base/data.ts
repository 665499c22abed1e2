/**
 * The one set of values for arguments, state, results, events, timers, messages and the data of errors: all
 * primitives except symbols, and the objects of {@link getDataKind}. See `docs/machines/values.md`.
 */
import { isSecret, type Secret } from './secret.js';

/** Nested arrays, objects, Maps and Sets in one encoded value. */
export const MAX_VALUE_DEPTH = 256;

/** The same in the arguments of a client, including their list. Lower, so that a machine can wrap them. */
export const MAX_ARGUMENT_DEPTH = 64;

/** Parts of one encoded value, including nested ones and the keys of objects. */
export const MAX_VALUE_ITEMS = 1_000_000;

/** Size of a bigint in two's complement, about 2,460 digits. Larger ones cost more to read than to send. */
export const MAX_BIGINT_BYTES = 1_024;

export type MemoryClass =
  | ArrayBufferConstructor
  | Int8ArrayConstructor
  | Uint8ArrayConstructor
  | Uint8ClampedArrayConstructor
  | Int16ArrayConstructor
  | Uint16ArrayConstructor
  | Int32ArrayConstructor
  | Uint32ArrayConstructor
  | Float32ArrayConstructor
  | Float64ArrayConstructor
  | BigInt64ArrayConstructor
  | BigUint64ArrayConstructor;

/** Indexed by their codes. Only append new ones. */
export const MEMORY_CLASSES: readonly MemoryClass[] = [
  ArrayBuffer,
  Int8Array,
  Uint8Array,
  Uint8ClampedArray,
  Int16Array,
  Uint16Array,
  Int32Array,
  Uint32Array,
  Float32Array,
  Float64Array,
  BigInt64Array,
  BigUint64Array,
];

type DataKind = 'object' | 'array' | 'map' | 'set' | 'date' | 'binary' | 'secret';

/** Returns `undefined` for an object that is not data. */
export function getDataKind(value: object): DataKind | undefined {
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (Array.isArray(value)) return 'array';
  if (prototype === Object.prototype || prototype === null) return 'object';
  if (prototype === Map.prototype) return 'map';
  if (prototype === Set.prototype) return 'set';
  if (prototype === Date.prototype) return 'date';
  if (getMemoryClass(value)) return 'binary';
  if (isSecret(value)) return 'secret';
  // The first is a plain object of another realm.
  return Object.getPrototypeOf(prototype) === null || hasDataPrototype(value) ? 'object' : undefined;
}

/** Returns the class that binary data has when it is decoded: `Uint8Array` for a `Buffer`. */
export function getMemoryClass(value: object): MemoryClass | undefined {
  if (!ArrayBuffer.isView(value))
    return Object.getPrototypeOf(value) === ArrayBuffer.prototype ? ArrayBuffer : undefined;
  return value instanceof Uint8Array ? Uint8Array : MEMORY_CLASSES.find((memory) => value instanceof memory);
}

/** Returns binary data with a copy of `bytes`. @throws RangeError Unless they are whole elements. */
export function createMemory(memory: MemoryClass, bytes: Uint8Array): object {
  const copy = new Uint8Array(bytes);
  if (memory === Uint8Array) return copy;
  return memory === ArrayBuffer ? copy.buffer : new (memory as Uint8ArrayConstructor)(copy.buffer);
}

/** Returns a view of binary data. */
export function getBytes(value: object): Uint8Array {
  return ArrayBuffer.isView(value)
    ? new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
    : new Uint8Array(value as ArrayBuffer);
}

/**
 * Whether the prototype of an object is data, as after `object['__proto__'] = data`, and not that of a class.
 */
export function hasDataPrototype(value: object): boolean {
  const prototype = Reflect.getPrototypeOf(value);
  if (prototype === Object.prototype || prototype === Array.prototype) return false;
  if (prototype === null || Object.hasOwn(prototype, Symbol.toStringTag)) return false;
  return typeof Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value !== 'function';
}

const BIGINT_END = 1n << BigInt(MAX_BIGINT_BYTES * 8 - 1);

/** Describes a value that is not data, whatever its parts are: `a function`. */
export function describeNonData(value: unknown): string | undefined {
  if (typeof value === 'function' || typeof value === 'symbol') return `a ${typeof value}`;
  if (typeof value === 'bigint' && (value >= BIGINT_END || value < -BIGINT_END))
    return `a bigint of more than ${MAX_BIGINT_BYTES} bytes`;
  if (typeof value !== 'object' || value === null || getDataKind(value)) return undefined;
  const { constructor } = Object.getPrototypeOf(value) as { readonly constructor?: { name: string } };
  return `an instance of ${constructor?.name || 'an unnamed class'}`;
}

/** Whether decoded data has more than `levels` nested containers. */
export function isDeeperThan(levels: number, value: unknown): boolean {
  if (typeof value !== 'object' || value === null) return false;
  const kind = getDataKind(value);
  if (kind === 'date' || kind === 'binary' || kind === 'secret') return false;
  if (levels === 0) return true;
  const parts = kind === 'object' ? Object.values(value) : (value as Iterable<unknown>);
  // The pairs of a Map are not a level.
  for (const part of parts) if (isDeeperThan(kind === 'map' ? levels : levels - 1, part)) return true;
  return false;
}

/** Returns the secrets in data, which may have cycles. */
export function findSecrets(data: unknown): readonly Secret[] {
  const values = new Set([data]);
  for (const value of values) {
    if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) continue;
    const parts = value instanceof Map || value instanceof Set ? value : Object.values(value);
    for (const part of parts) if (typeof part === 'object') values.add(part);
  }
  return [...values].filter(isSecret);
}

/**
 * Returns the bytes of binary data, with all NaNs of a float array in one representation. The bits of a NaN depend on
 * the processor, and on how it was computed.
 */
export function normalizeNaN(value: object, bytes = getBytes(value)): Uint8Array {
  if (!(value instanceof Float32Array || value instanceof Float64Array)) return bytes;
  const { buffer } = bytes.slice();
  const copy = value instanceof Float32Array ? new Float32Array(buffer) : new Float64Array(buffer);
  for (let at = 0; at < copy.length; at++) if (Number.isNaN(copy[at])) copy[at] = Number.NaN;
  return new Uint8Array(copy.buffer);
}
