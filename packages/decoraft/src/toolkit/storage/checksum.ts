import { crc32 as zlibCrc32 } from 'node:zlib';

/** Returns the CRC-32 of `data`, continued from the checksum of earlier data. */
export function crc32(data: Uint8Array | string, earlier = 0): number {
  // zlib returns 0 for an empty array whose `buffer` has ever been read.
  return data.length > 0 ? zlibCrc32(data, earlier) : earlier;
}
