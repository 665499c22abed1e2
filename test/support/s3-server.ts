import { AwsClient } from 'aws4fetch';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'vitest';
import { freePeers, until } from './node-process.js';

const ACCESS_KEY = 'test';
const SECRET_KEY = 'test-secret';
const REGION = 'us-east-1';
const PARTS = ['master', 'volume', 'filer', 's3'];
const PORTS = PARTS.flatMap((part) => [`${part}.port`, `${part}.port.grpc`]);
const FLAGS = [
  ...'server -s3 -dir=. -s3.config=s3.json -filer.localSocket=filer.sock -s3.localSocket=s3.sock'.split(' '),
  // No traffic may leave this computer.
  ...'-ip=127.0.0.1 -ip.bind=127.0.0.1 -s3.port.iceberg=0 -master.telemetry=false'.split(' '),
  // A master without peers does not wait for an election. Each bucket takes a volume.
  ...'-master.peers=none -master.volumeSizeLimitMB=1024 -volume.max=100'.split(' '),
];

export interface S3Bucket {
  /** Such as `s3://bucket-1`. */
  readonly url: string;
  /** Sends a signed request for a path below the bucket, such as `/key` or `?versions`. */
  request(path: string, init?: RequestInit): Promise<Response>;
}

export interface S3Server {
  /** The AWS variables that lead to this server, for `openObjectStore`, `vi.stubEnv` or a process. */
  readonly variables: Readonly<Record<string, string>>;
  /** Creates an empty bucket, by default with versioning. `locked` also allows Object Lock. */
  createBucket(kind?: 'plain' | 'versioned' | 'locked', name?: string): Promise<S3Bucket>;
  /** Ends the process, and removes its data. */
  close(): Promise<void>;
}

/**
 * Starts SeaweedFS on loopback. The program `weed` must be on the `PATH`. For its first 15 s, the server holds
 * back every upload but the first, so tests should share one server.
 */
export async function startS3Server(): Promise<S3Server> {
  const directory = mkdtempSync(join(tmpdir(), 'decoraft-s3-'));
  const addresses = await freePeers(PORTS);
  const credentials = [{ accessKey: ACCESS_KEY, secretKey: SECRET_KEY }];
  const identities = [{ name: 'test', credentials, actions: ['Admin', 'Read', 'List', 'Write'] }];
  writeFileSync(join(directory, 's3.json'), JSON.stringify({ identities }));
  const getPort = (name: string): string => addresses[name]!.split(':')[1]!;
  const flags = [...FLAGS, ...PORTS.map((name) => `-${name}=${getPort(name)}`)];
  // By default, the first upload to a bucket creates seven volumes.
  const env = { ...process.env, WEED_MASTER_VOLUME_GROWTH_COPY_1: '1' };
  const weed = spawn('weed', flags, { cwd: directory, env, stdio: 'ignore' });
  const exited = once(weed, 'exit');
  const kill = (): void => {
    weed.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
    // No flag moves these sockets.
    for (const part of PARTS)
      rmSync(`/tmp/seaweedfs-${part}-grpc-${getPort(`${part}.port.grpc`)}.sock`, { force: true });
  };
  process.once('exit', kill);

  const endpoint = `http://${addresses['s3.port']}`;
  const keys = { accessKeyId: ACCESS_KEY, secretAccessKey: SECRET_KEY };
  const client = new AwsClient({ ...keys, service: 's3', region: REGION, retries: 0 });
  let bucketCount = 0;
  return {
    variables: {
      AWS_ACCESS_KEY_ID: ACCESS_KEY,
      AWS_SECRET_ACCESS_KEY: SECRET_KEY,
      AWS_SESSION_TOKEN: '',
      AWS_REGION: REGION,
      AWS_ENDPOINT_URL_S3: endpoint,
    },
    async createBucket(kind = 'versioned', name = `bucket-${++bucketCount}`) {
      const request: S3Bucket['request'] = (path, init) => client.fetch(`${endpoint}/${name}${path}`, init);
      // The parts of the server come up one after the other.
      const send = (path: string, init: RequestInit): Promise<unknown> =>
        until(
          `SeaweedFS accepts ${init.method} ${name}${path}`,
          async () => (await request(path, init).catch(() => undefined))?.ok,
          120_000,
        );
      const headers = kind === 'locked' ? { 'x-amz-bucket-object-lock-enabled': 'true' } : {};
      await send('', { method: 'PUT', headers });
      if (kind === 'versioned') {
        const body = '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>';
        await send('?versioning', { method: 'PUT', body });
      }
      return { url: `s3://${name}`, request };
    },
    async close() {
      process.off('exit', kill);
      kill();
      await exited;
    },
  };
}

/**
 * Returns a function that gives the tests of a file one server. It skips its test with a message if SeaweedFS
 * is not installed.
 *
 * @param afterAll The hook of vitest, which the rigs that use this module cannot load.
 */
export function shareS3Server(
  afterAll: (close: () => Promise<void>) => void,
): (context: TestContext) => Promise<S3Server> {
  let started: Promise<S3Server> | undefined;
  afterAll(async () => (await started)?.close());
  return (context) => {
    if (!started && spawnSync('weed', ['version']).error) {
      const reason = 'there is no weed on this computer (SeaweedFS, which conda-forge has as seaweedfs)';
      console.warn(`NOT RUN, because ${reason}: ${context.task.name}`);
      context.skip(reason);
    }
    started ??= startS3Server();
    return started;
  };
}
