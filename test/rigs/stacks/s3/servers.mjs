import { AwsClient } from 'aws4fetch';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request as send } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { ROOT } from '../../../../scripts/workspace.mjs';
import { freePeers, until } from '../../../support/node-process.js';

const CREDENTIALS = { accessKeyId: 'test', secretAccessKey: 'test-secret' };
const PORTS = ['master', 'volume', 'filer', 's3'].flatMap((part) => [`${part}.port`, `${part}.port.grpc`]);

/** Takes SeaweedFS from `PATH`, or installs it from conda-forge. */
function findWeed() {
  if (!spawnSync('weed', ['version']).error) return 'weed';
  const prefix = join(ROOT, 'node_modules/.cache/seaweedfs');
  const flags = ['--yes', '--quiet', '--prefix', prefix, '--override-channels', '--channel', 'conda-forge'];
  if (!existsSync(join(prefix, 'bin/weed')))
    execFileSync('micromamba', ['create', ...flags, 'seaweedfs'], { stdio: 'inherit' });
  return join(prefix, 'bin/weed');
}

/** Starts SeaweedFS with the bucket `backups` and a {@link FaultProxy}, and sets the AWS variables. */
export async function startS3() {
  const directory = mkdtempSync(join(tmpdir(), 'decoraft-s3-'));
  const addresses = await freePeers(PORTS);
  const credentials = [{ accessKey: CREDENTIALS.accessKeyId, secretKey: CREDENTIALS.secretAccessKey }];
  const identities = [{ name: 'test', credentials, actions: ['Admin', 'Read', 'List', 'Write'] }];
  writeFileSync(join(directory, 's3.json'), JSON.stringify({ identities }));
  const flags = [
    ...'server -s3 -ip=127.0.0.1 -ip.bind=127.0.0.1 -dir=. -s3.config=s3.json -s3.port.iceberg=0'.split(' '),
    ...'-master.telemetry=false -master.volumeSizeLimitMB=1024 -volume.max=64'.split(' '),
    ...PORTS.map((name) => `-${name}=${addresses[name].split(':')[1]}`),
  ];
  const weed = spawn(findWeed(), flags, { cwd: directory, stdio: 'ignore' });
  const kill = () => {
    weed.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  };
  process.on('exit', kill);
  const client = new AwsClient({ ...CREDENTIALS, service: 's3', region: 'us-east-1', retries: 0 });
  /** Sends a request for the bucket past the proxy. */
  const request = (path, init) => client.fetch(`http://${addresses['s3.port']}/backups${path}`, init);
  for (const path of ['', '/probe']) {
    const put = () => request(path, { method: 'PUT', ...(path && { body: 'x'.repeat(1 << 16) }) });
    await until('SeaweedFS accepts writes', async () => (await put().catch(() => undefined))?.ok, 120_000);
  }
  const proxy = new FaultProxy(addresses['s3.port']);
  Object.assign(process.env, {
    AWS_ACCESS_KEY_ID: CREDENTIALS.accessKeyId,
    AWS_SECRET_ACCESS_KEY: CREDENTIALS.secretAccessKey,
    AWS_SESSION_TOKEN: '',
    AWS_REGION: 'us-east-1',
    AWS_ENDPOINT_URL_S3: await proxy.listen(),
  });
  return { proxy, request, close: () => (proxy.close(), kill()) };
}

const SLOW_MS = 2_000;

class FaultProxy {
  /** The method and path of each request. */
  requests = [];
  #fault = 'none';
  #hanging = new Set();
  #server = createServer((request, response) => void this.#handle(request, response));
  #target;

  constructor(target) {
    this.#target = target;
  }

  /** `none`, `down` (resets connections), `hanging`, `slow` (2 s for each request) or `flaky` (every third). */
  setFault(fault) {
    this.#fault = fault;
    for (const response of this.#hanging) response.destroy();
    this.#hanging.clear();
  }

  async listen() {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return `http://127.0.0.1:${this.#server.address().port}`;
  }

  close() {
    this.#server.close().closeAllConnections();
  }

  async #handle(request, response) {
    const [fault, number] = [this.#fault, this.requests.push(`${request.method} ${request.url}`)];
    if (fault === 'slow') await pause(SLOW_MS);
    // Failures alternate: a refusal, and a lost response to a request that the store has executed.
    const failure = fault === 'flaky' ? { 0: 'refused', 3: 'lost' }[number % 6] : undefined;
    if (fault === 'down') response.destroy();
    else if (fault === 'hanging') this.#hanging.add(response);
    else if (failure === 'refused') request.resume().on('end', () => response.writeHead(503).end());
    else this.#forward(request, response, failure === 'lost');
  }

  #forward(request, response, losesReply) {
    const { headers, method, url } = request;
    const forwarded = send(`http://${this.#target}${url}`, { headers, method }, (reply) => {
      if (losesReply) reply.resume().on('end', () => response.destroy());
      else reply.pipe(response.writeHead(reply.statusCode, reply.headers));
    });
    response.on('close', () => forwarded.destroy());
    request.pipe(forwarded.on('error', () => response.destroy()));
  }
}
