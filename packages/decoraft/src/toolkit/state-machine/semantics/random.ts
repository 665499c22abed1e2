import { chacha20orig } from '@noble/ciphers/chacha.js';
import { ByteWriter } from '../../base/index.js';
import type { CommandContext } from '../api/machine.js';
import { toUuid } from '../realm/crypto.js';

const ZERO_BLOCK = new Uint8Array(64);

/**
 * Returns the random values of one command: the key stream of ChaCha20, with the seed of its entry as the key, and
 * its position as the nonce.
 */
export function createRandom(
  seed: Uint8Array,
  index: number,
  ordinal: number,
): Pick<CommandContext, 'random' | 'randomUUID'> {
  let block: Uint8Array = ZERO_BLOCK;
  let taken = 0;
  const nextByte = (): number => {
    if (taken % block.length === 0) {
      const nonce = new ByteWriter(8)
        .u32(index >>> 0)
        .u32(ordinal)
        .finish();
      block = chacha20orig(seed, nonce, ZERO_BLOCK, undefined, taken / block.length);
    }
    return block[taken++ % block.length]!;
  };
  return {
    random() {
      // 53 bits: five, and six bytes.
      let bits = nextByte() & 0x1f;
      for (let count = 0; count < 6; count++) bits = bits * 256 + nextByte();
      return bits / 2 ** 53;
    },
    randomUUID: () => toUuid(Uint8Array.from({ length: 16 }, nextByte)),
  };
}
