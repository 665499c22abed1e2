import { openObjectStore } from 'decoraft/internal/storage';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';

const PROVIDERS = '@aws-sdk/credential-provider-node';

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

it(
  "installs AWS's providers only on request, and names the command if they are missing",
  { tags: 'slow' },
  () => {
    const manifest = new URL('../../../package.json', import.meta.url);
    const { dependencies, peerDependenciesMeta } = JSON.parse(readFileSync(manifest, 'utf8'));
    expect(dependencies).not.toHaveProperty([PROVIDERS]);
    expect(peerDependenciesMeta[PROVIDERS]).toEqual({ optional: true });

    const program = `const { openObjectStore } = await import('decoraft/internal/storage');
    process.chdir(${JSON.stringify(tmpdir())});
    openObjectStore('s3://shop');`;
    const { stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', program], {
      encoding: 'utf8',
      env: {},
    });
    expect(stderr).toContain(`run \`npm install ${PROVIDERS}\` to use a role or a profile`);
  },
);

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
