/** Native functions reject the proxy of a date or of binary data. So the code of a machine receives a copy. */
import {
  areEqualBytes,
  createMemory,
  getBytes,
  getMemoryClass,
  isSecret,
  normalizeNaN,
} from '../../base/index.js';

/** Hashing bytes costs far more than comparing them, so a command only hashes the blocks that it has changed. */
const BLOCK_BYTES = 4_096;

/** Returns a copy of a date or of binary data, and a secret as it is. */
export function copyContent(value: object): object | undefined {
  if (value instanceof Date) return new Date(value.getTime());
  const memory = getMemoryClass(value);
  if (memory) return createMemory(memory, getBytes(value));
  return isSecret(value) ? value : undefined;
}

/** The copy that one command may change. Only its time or its bytes count, and no property that it gains. */
export class ContentCopy {
  readonly visible: object;
  readonly source: object;
  /** `undefined` for a date. */
  readonly #bytes: Uint8Array | undefined;

  constructor(source: object) {
    this.visible = copyContent(source)!;
    this.source = source;
    this.#bytes = source instanceof Date ? undefined : getBytes(this.visible);
  }

  /** Whether the command has taken the memory of the copy, as `transfer()` does. */
  get isDetached(): boolean {
    return this.#bytes?.length === 0 && (this.#bytes.buffer as ArrayBuffer).detached;
  }

  get #timeMs(): number {
    return Date.prototype.getTime.call(this.visible);
  }

  /** Returns a value that describes the difference from the source, if there is one. */
  findChange(): unknown {
    const source = this.source;
    const after = this.#bytes;
    if (!after)
      return Object.is(this.#timeMs, (source as Date).getTime()) ? undefined : new Date(this.#timeMs);
    const before = getBytes(source);
    if (haveEqualBytes(before, after)) return undefined;
    return findChangedBlocks(normalizeNaN(source, before), normalizeNaN(source, after));
  }

  writeBack(): void {
    if (this.#bytes) getBytes(this.source).set(this.#bytes);
    else (this.source as Date).setTime(this.#timeMs);
  }
}

/** Returns the offsets and the contents of the blocks that differ, if there are any. */
function findChangedBlocks(before: Uint8Array, after: Uint8Array): readonly unknown[] | undefined {
  const blocks: unknown[] = [];
  for (let at = 0; at < before.length; at += BLOCK_BYTES) {
    const block = after.subarray(at, at + BLOCK_BYTES);
    if (!haveEqualBytes(block, before.subarray(at, at + BLOCK_BYTES))) blocks.push(at, block);
  }
  return blocks.length > 0 ? blocks : undefined;
}

/** For megabytes, the native comparison is many times as fast. Browsers lack it. */
export function haveEqualBytes(one: Uint8Array, other: Uint8Array): boolean {
  return typeof Buffer === 'function' ? Buffer.compare(one, other) === 0 : areEqualBytes(one, other);
}
