/** MessagePack through msgpackr, for the values that `values.ts` has prepared. */
import { addExtension, clearSource, Packr, RESET_BUFFER_MODE, REUSE_BUFFER_MODE, Unpackr } from 'msgpackr';
import { fromTaggedValue, TAGGED_VALUE_EXTENSION, TaggedValue } from './msgpack-extensions.js';
import { validateEncodedValue } from './msgpack-validation.js';

/**
 * Returns a copy. The buffer of msgpackr grows to several times its largest value, and a kept view of a few bytes
 * would hold all of it in memory, beyond every quota.
 */
export function pack(prepared: unknown): Uint8Array {
  if (prepared instanceof Uint8Array && prepared.length <= MAX_OWN_BYTES) return packBytes(prepared);
  // In these modes, msgpackr returns its own buffer with the range of the result, and writes the next one there.
  const packed = packr.pack(prepared, REUSE_BUFFER_MODE | RESET_BUFFER_MODE) as Uint8Array as Packed;
  const { end, start } = packed;
  const length = end - start;
  if (length > MAX_OWN_BYTES) return new Uint8Array(packed.subarray(start, end));
  const copy = allocate(length);
  if (length > MAX_LOOP_BYTES) copy.set(new Uint8Array(packed.buffer, packed.byteOffset + start, length));
  else for (let at = 0; at < length; at++) copy[at] = packed[start + at]!;
  return copy;
}

export function unpack(bytes: Uint8Array): unknown {
  const markedTexts = validateEncodedValue(bytes);
  // A time limit may have ended the user's code within an earlier call, which msgpackr would try to resume.
  clearSource();
  shared[TAG_READER] = fromTaggedValue;
  if (markedTexts) return unpackr.unpack(protectMarks(bytes, markedTexts));
  if (bytes.length > scratch.length) return unpackr.unpack(toView(bytes));
  scratch.set(bytes);
  return unpackr.unpack(scratch, bytes.length);
}

const BIN_8 = 0xc4;
const BIN_16 = 0xc5;
const MAX_OWN_BYTES = 2_048;
/** Up to this size, a loop copies faster than a view and `set`. */
const MAX_LOOP_BYTES = 64;
/** Small values share a buffer, because each new one is slow. Cached replies keep theirs in memory, so it is small. */
const SLAB_BYTES = 8_192;
let slab = new ArrayBuffer(SLAB_BYTES);
let slabUsed = 0;

function allocate(length: number): Uint8Array {
  if (slabUsed + length > SLAB_BYTES) {
    slab = new ArrayBuffer(SLAB_BYTES);
    slabUsed = 0;
  }
  slabUsed += length;
  return new Uint8Array(slab, slabUsed - length, length);
}

/**
 * The same bytes as from msgpackr, which tries five other classes first: that was a tenth of a query's time.
 */
function packBytes(bytes: Uint8Array): Uint8Array {
  const { length } = bytes;
  const headBytes = length > 0xff ? 3 : 2;
  const packed = allocate(headBytes + length);
  packed[0] = length > 0xff ? BIN_16 : BIN_8;
  packed[1] = length >> 8;
  packed[headBytes - 1] = length & 0xff;
  packed.set(bytes, headBytes);
  return packed;
}

const options = {
  // Records are only faster with shared structures, and make the decoder compile code from a peer's data.
  useRecords: false,
  mapsAsObjects: true,
  // Required for objects with more than 65,535 keys.
  variableMapSize: true,
  // References would allow decoded values that cannot be encoded again.
  structuredClone: false,
  // Otherwise msgpackr calls the `toJSON` of plain data.
  useToJSON: false,
  useBigIntExtension: true,
  // Otherwise decoded byte arrays are views of the receive buffer.
  copyBuffers: true,
};

/** Result of `pack` in {@link REUSE_BUFFER_MODE}: the whole buffer and the range of the encoded value. */
type Packed = Uint8Array & { readonly start: number; readonly end: number };

const packr = new Packr({ ...options });
const unpackr = new Unpackr({ ...options });

/**
 * Small values are copied here before decoding. msgpackr adds a view and a property to every array that it
 * decodes from, which takes half of the time for small values.
 */
const scratch = new Uint8Array(4_096);

/** Creates a new array over the same bytes, because msgpackr modifies the object. */
function toView(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * msgpackr keeps one reader for each extension, even if two copies of Decoraft use it. Each copy needs instances of its
 * own classes, such as `Secret`, so it stores its reader here before it decodes.
 */
const TAG_READER = Symbol.for('decoraft.tagReader');
const shared = Unpackr as { [TAG_READER]?: typeof fromTaggedValue };

addExtension({
  Class: TaggedValue,
  type: TAGGED_VALUE_EXTENSION,
  write: (tagged: TaggedValue) => tagged.items,
  read: (items) => shared[TAG_READER]!(items),
});

/** Exists only between {@link protectMarks} and msgpackr. The scanner refuses it in messages. */
const MARKED_TEXT_EXTENSION = 0x45;
const STR_8 = 0xd9;
const EXT_8 = 0xc7;
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/**
 * Returns a copy in which these strings are extensions of the same size: the type replaces the first byte of
 * the byte order mark. Without its native addon, as in browsers, msgpackr drops that mark from long strings,
 * so replicas could decode different arguments.
 */
function protectMarks(bytes: Uint8Array, tokenOffsets: readonly number[]): Uint8Array {
  const copy = new Uint8Array(bytes);
  for (const tokenAt of tokenOffsets) {
    const form = copy[tokenAt]! - STR_8;
    const lengthBytes = 1 << form;
    copy[tokenAt] = EXT_8 + form;
    // Subtracts 1 from the big-endian length.
    for (let at = tokenAt + lengthBytes; copy[at]!-- === 0; at--);
    copy[tokenAt + lengthBytes + 1] = MARKED_TEXT_EXTENSION;
  }
  return copy;
}

addExtension({
  type: MARKED_TEXT_EXTENSION,
  unpack: (rest: Uint8Array) => `\uFEFF${decoder.decode(rest.subarray(2))}`,
});
