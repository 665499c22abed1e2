import { countKey, createMemory, MEMORY_CLASSES, Secret } from '../base/index.js';

/** Extension types of msgpackr. */
export const UNDEFINED_EXTENSION = 0x00;
export const BIGINT_EXTENSION = 0x42;
export const DATE_EXTENSION = 0xff;

/**
 * Types that MessagePack lacks are encoded as an array in a single extension. The class is private to this
 * layer, because msgpackr's extensions are global: registering `Map` itself would change how all other users
 * of msgpackr in the process encode maps.
 */
export class TaggedValue {
  /** The tag, followed by its values. */
  readonly items: readonly unknown[];

  constructor(tag: ValueTag, items: readonly unknown[]) {
    this.items = [tag, ...items];
  }
}

export const VALUE_TAGS = {
  /** Keys and values in turn. */
  map: 'm',
  set: 's',
  /** Like a Map, for an object with a key that msgpackr would change: `__proto__`, or a lone surrogate. */
  object: 'o',
  /** msgpackr would write 0. */
  negativeZero: '0',
  /** msgpackr would write its bits, which differ between platforms and after a snapshot. */
  notANumber: 'n',
  /** A string with a lone surrogate, which UTF-8 cannot represent, escaped as in JSON. */
  text: 't',
  /** Binary data other than a Uint8Array: the code of its class, and its bytes. */
  memory: 'b',
  /** The text of a `Secret`. `base/encoded-secrets.ts` searches for these bytes. */
  secret: 'x',
} as const;

type ValueTag = (typeof VALUE_TAGS)[keyof typeof VALUE_TAGS];

/** Extension type, not used by msgpackr itself. */
export const TAGGED_VALUE_EXTENSION = 0x44;

/** Decodes the items of a tagged value. */
export function fromTaggedValue(items: readonly unknown[]): unknown {
  switch (items[0]) {
    case VALUE_TAGS.map: {
      const map = new Map<unknown, unknown>();
      for (const [key, item] of pairs(items)) map.set(countKey(map, key), item);
      return map;
    }
    case VALUE_TAGS.set: {
      const set = new Set<unknown>();
      for (const item of items.slice(1)) set.add(countKey(set, item));
      return set;
    }
    case VALUE_TAGS.object:
      // fromEntries defines properties instead of assigning them, so `__proto__` becomes an ordinary key.
      return Object.fromEntries(pairs(items).map(([key, item]) => [String(key), item]));
    case VALUE_TAGS.text:
      return JSON.parse(`"${items[1] as string}"`);
    case VALUE_TAGS.memory:
      return createMemory(MEMORY_CLASSES[items[1] as number]!, items[2] as Uint8Array);
    case VALUE_TAGS.secret:
      return new Secret(items[1] as string);
    case VALUE_TAGS.notANumber:
      return Number.NaN;
    default:
      return -0;
  }
}

function pairs(items: readonly unknown[]): (readonly [unknown, unknown])[] {
  const found: (readonly [unknown, unknown])[] = [];
  for (let at = 1; at < items.length; at += 2) found.push([items[at], items[at + 1]]);
  return found;
}
