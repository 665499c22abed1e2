/** Uses the log and RocksDB without a free descriptor. Fails by an assertion. */
import { durableStorage } from 'decoraft/parts';
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { free, leak } from './leak.mjs';

const directory = process.argv[2];
let isWaiting = false;
const log = await durableStorage(directory, { segmentBytes: 4_096, cacheBytes: 0 }).open({
  nodeId: 'a',
  onDamage: assert.ifError,
  onDiskFull: (isFull) => (isWaiting = isFull),
});
const rows = (await log.loadRowEngine())();
const listKeys = (range) => Array.from(rows.scan(range), ([key]) => key);

// Each large value gets a file of its own, which the first read opens.
const keys = ['\0', 'a', 'b', 'c', 'd', '\xff\xff'];
for (const key of keys) {
  assert.ok(rows.write([[key, new Uint8Array(5_000)]]));
  await rows.checkpoint(1, () => {});
}
leak();
assert.equal(rows.get('\0').length, 5_000);
assert.deepEqual(listKeys({ from: 'a', to: 'c' }), ['a', 'b']);
assert.deepEqual(listKeys({ from: 'c', to: 'e', isReversed: true }), ['d', 'c']);
await assert.rejects(
  rows.checkpoint(1, () => {}),
  { code: 'Overloaded' },
);
free();

for (let index = 1; index <= 3; index++)
  await log.append({ entries: [{ index, term: 1, kind: 'normal', data: new Uint8Array(3_000) }] });
leak();
assert.equal(log.entries(1, 4, Infinity).length, 3);

// Fills the write buffer, until its flush fails.
for (;;) {
  const key = `large-${keys.length}`;
  if (rows.write([[key, new Uint8Array(2 ** 20)]])) keys.push(key);
  else if (isWaiting) break;
  else await rows.backOff();
}
free();
while (!rows.write([[`large-${keys.length}`, undefined]])) await rows.backOff();
assert.deepEqual(listKeys({ from: '\0', to: '\xff\xff\xff' }), keys.toSorted());
const { files, folder } = await rows.checkpoint(1, () => {});
for (const { checksum, name } of files)
  assert.equal(crc32(readFileSync(join(directory, 'rows', folder, name))), checksum, name);
rows.close();
await log.close();
