import { openObjectStore } from 'decoraft/internal/storage';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';

afterEach(() => void vi.unstubAllEnvs().unstubAllGlobals());

function recordRequests(): readonly Request[] {
  const requests: Request[] = [];
  vi.stubGlobal('fetch', async (url: URL, init: RequestInit) => {
    requests.push(new Request(url, init));
    return new Response();
  });
  return requests;
}

it('signs with the credentials of a role, and renews them only when they expire', async () => {
  let count = 0;
  const role = createServer((_, response) => {
    const Expiration = new Date(Date.now() + (count++ === 0 ? -1_000 : 3_600_000)).toISOString();
    response.end(JSON.stringify({ AccessKeyId: 'a', SecretAccessKey: 'b', Token: `t${count}`, Expiration }));
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void role.close());
  await once(role, 'listening');
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined);
  vi.stubEnv('HOME', import.meta.dirname);
  vi.stubEnv(
    'AWS_CONTAINER_CREDENTIALS_FULL_URI',
    `http://127.0.0.1:${(role.address() as AddressInfo).port}`,
  );
  const [requests, store] = [recordRequests(), openObjectStore('s3://shop')];
  for (const key of 'abc') await store.delete(key);
  expect(requests.map(({ headers }) => headers.get('x-amz-security-token'))).toEqual(['t1', 't2', 't2']);
});

it.for([
  ['shop', {}, 'https://shop.s3.us-east-1.amazonaws.com/a/b'],
  ['my.shop', {}, 'https://s3.us-east-1.amazonaws.com/my.shop/a/b'],
  ['shop', { AWS_ENDPOINT_URL: 'http://store:9000/' }, 'http://store:9000/shop/a/b'],
  [
    'shop',
    { AWS_ENDPOINT_URL: 'https://store', AWS_S3_ADDRESSING_STYLE: 'virtual' },
    'https://shop.store/a/b',
  ],
] as const)('addresses the bucket %s with %j', async ([bucket, more, url]) => {
  const requests = recordRequests();
  const variables = { AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b', ...more };
  await openObjectStore(`s3://${bucket}/a`, { variables }).delete('b');
  expect(requests[0]!.url).toBe(url);
});
