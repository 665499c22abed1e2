/** Reads the key and the value of a table's row, from its bytes or from the cache. Each read returns new objects. */
import type { OrderedKey } from '../../../base/index.js';
import { decodeKey, type MachineRow, type RowDecoder } from '../../../rows/index.js';
import { decodeState } from '../../fields/decoder.js';
import { measureBytes } from '../../fields/memory.js';
import { copyTemplate, createTemplate, NO_TEMPLATE } from '../../fields/template.js';
import { decodeStoredRow, findKeyStart } from '../directory.js';

export interface RowContent {
  /** See `StoredRow.version`. */
  readonly version: number;
  /** The size of the encoded value. */
  readonly valueBytes: number;
  readKey(): OrderedKey;
  readValue(): unknown;
}

class EncodedContent implements RowContent {
  readonly version: number;
  readonly #row: MachineRow;
  readonly #value: Uint8Array;

  constructor(row: MachineRow) {
    const { value, version } = decodeStoredRow(row.value);
    this.version = version;
    this.#row = row;
    this.#value = value;
  }

  get valueBytes(): number {
    return this.#value.length;
  }

  readKey(): OrderedKey {
    const { key } = this.#row;
    return decodeKey(key, findKeyStart(key))[0];
  }

  readValue(): unknown {
    return decodeState(this.#value);
  }
}

class DecodedContent implements RowContent {
  readonly version: number;
  readonly valueBytes: number;
  readonly key: OrderedKey;
  readonly template: unknown;

  constructor(encoded: EncodedContent) {
    this.version = encoded.version;
    this.valueBytes = encoded.valueBytes;
    this.key = encoded.readKey();
    this.template = createTemplate(encoded.readValue());
  }

  readKey(): OrderedKey {
    return typeof this.key === 'object' ? [...this.key] : this.key;
  }

  readValue(): unknown {
    return copyTemplate(this.template);
  }
}

const DECODER: RowDecoder<DecodedContent> = {
  decode: (row) => new DecodedContent(new EncodedContent(row)),
  weigh: ({ key, template }) => measureBytes([key, template]),
};

export function readContent(row: MachineRow): RowContent {
  const decoded = row.findDecoded?.(DECODER);
  return decoded && decoded.template !== NO_TEMPLATE ? decoded : new EncodedContent(row);
}
