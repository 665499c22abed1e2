import type { ObjectStore } from 'decoraft/server';
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';

/** Checks the duties of {@link ObjectStore} on an empty store. */
export async function checkObjectStore(store: ObjectStore, largeBytes: number): Promise<void> {
  const [small, large] = [randomBytes(10), randomBytes(largeBytes)];
  const odd = "a/x y&<z>+%41'é";
  assert.deepEqual(await store.list('a/'), []);
  for (const key of [odd, 'a/b/c', 'ab']) await store.put(key, Readable.from([small]));
  await store.put('ab', Readable.from([large.subarray(0, 7), large.subarray(7)]));
  assert.deepEqual(await store.list(''), ['a/', 'ab']);
  assert.deepEqual(await store.list('a/'), ['b/', odd.slice(2)]);
  assert.deepEqual(await buffer(store.get(odd)), small);

  async function* fail(): AsyncGenerator<Uint8Array> {
    yield large.subarray(1);
    throw new Error('the source failed');
  }
  await assert.rejects(store.put('ab', fail()), /the source failed/);
  await assert.rejects(store.put('ab', Readable.from([small]), { signal: AbortSignal.abort() }), /aborted/);
  assert.ok(large.equals(await buffer(store.get('ab'))));

  for (const key of [odd, odd]) await store.delete(key);
  await assert.rejects(buffer(store.get(odd)), { code: 'NotFound' });
  assert.deepEqual(await store.list('a/'), ['b/']);
}
