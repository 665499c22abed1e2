import { connect } from 'decoraft/client';
import { noopLogger } from 'decoraft/internal/base';
import {
  createSecret,
  createToken,
  type DecoraftNode,
  entities,
  type NodeOptions,
  startNode,
} from 'decoraft/server';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { CounterClient } from '../../examples/counter/src/generated/counter.client.js';
import { KeyValue } from '../../examples/key-value/src/generated/operations.js';
import { Bucket } from '../features/backup/bucket.js';
import { Ranked, ScoreClient } from '../toolkit/state-machine/indexes/scores.js';
import { createDirectory } from '../features/monitoring/promtool.js';
import { freePeers } from '../support/node-process.js';
import { defineRelease } from '../support/releases.js';
import { run } from '../../packages/cli/src/run.js';
import { SourceCounter } from '../support/source-counter.js';
import { breakCounter } from './faulty-counter.js';
import { createBuild } from '../toolkit/state-machine/upgrades/typed-builds.js';

const PATIENT = { timeout: 90_000, interval: 100 };
const secret = createSecret();

afterEach(() => void vi.unstubAllEnvs());

function start(line: string) {
  const [output, errors]: [string[], string[]] = [[], []];
  const interrupted = Promise.withResolvers<void>();
  const exited = run(line.split(' '), {
    cwd: import.meta.dirname,
    print: (text) => void output.push(text),
    printError: (text) => void errors.push(text),
    printOver: undefined,
    untilInterrupted: () => interrupted.promise,
  });
  onTestFinished(() => interrupted.resolve());
  return { output, errors, exited, interrupt: interrupted.resolve };
}

/** Returns the exit code and the output, with the errors after a failure. */
async function decoraft(line: string): Promise<string> {
  const { errors, exited, output } = start(line);
  const code = await exited;
  return `${code}: ${[...output, ...(code === 0 ? [] : errors)].join('\n')}`;
}

/** For commands that are safe to repeat: on a busy machine, leaders change and nodes respond late. */
const eventually = (line: string) => expect.poll(() => decoraft(line), PATIENT);

async function startOne(options: Partial<NodeOptions>): Promise<DecoraftNode> {
  const machines = { counter: new SourceCounter(), users: new KeyValue() };
  const node = await startNode({ dataDir: ':memory:', logger: noopLogger, machines, secret, ...options });
  onTestFinished(() => node.close());
  return node;
}

async function startCluster(ids: readonly string[], options: Partial<NodeOptions> = {}) {
  const peers = await freePeers(ids);
  const nodes = await Promise.all(ids.map((id) => startOne({ id, peers, ...options })));
  vi.stubEnv('DECORAFT_SECRET', secret);
  vi.stubEnv('DECORAFT_ADDRESSES', peers['a']);
  await eventually('status').toMatch(/^0: ID +ADDRESS.*leader.*runs release \d+: users.*Healthy/s);
  return nodes;
}

it('names a unique index in the status until its duplicates are resolved', async () => {
  class Unique extends Ranked {}
  defineRelease(Unique, Ranked, { declarations: { indexes: { ranking: { isUnique: true } } } });
  const peers = await freePeers(['a']);
  const options = { id: 'a', peers, dataDir: createDirectory() };
  vi.stubEnv('DECORAFT_SECRET', secret);
  vi.stubEnv('DECORAFT_ADDRESSES', peers['a']);
  const old = await startOne({ ...options, machines: { scores: entities(Ranked) } });
  const client = await connect([old.address], {
    token: await createToken({ secret, id: 'ada', roles: ['decoraft:admin'] }),
  });
  onTestFinished(() => client.close());
  const scores = ScoreClient.entities(client, 'scores');
  for (const key of ['one', 'twin']) await scores.get(key).add(1);
  await old.close();
  await startOne({ ...options, machines: { scores: entities(Unique) } });
  await eventually('status').toMatch(
    /^0: .*scores.ranking: blocked.*"one", "twin" have the same key.*stored data blocks release.*Needs attention/s,
  );
  await scores.get('twin').add(1);
  await eventually('status').toContain('Healthy');
});

it('changes the leader and the members of a secured cluster through one address', async () => {
  const [a, b, c] = await startCluster(['a', 'b', 'c']);
  await eventually('member transfer b --json').toBe('0: {"leader":"b"}');
  await eventually('member transfer').toMatch(/^0: [ac] is the leader/);
  await eventually('machine upgrades hold').toMatch(/^0/);
  await eventually('status --json').toMatch(/^0: {"healthy":true.*"upgradesHeld":true/);
  await eventually('machine upgrades release --json').toBe('0: {"upgradesHeld":false}');
  await expect.poll(() => a?.raft.areUpgradesHeld, PATIENT).toBe(false);

  const isSick = vi.spyOn(c!.raft.groupStatus.node!.health, 'isSick', 'get').mockReturnValue(true);
  await eventually('status').toMatch(/^1: .*node c: its disk is full or slow.*cannot survive a failure/s);
  isSick.mockRestore();

  await eventually('status').toContain('survives the failure of 1 more voter');
  await c?.close();
  await eventually('status').toMatch(/^1: .*\nc .*unreachable.*cannot survive a failure.*Degraded/s);
  await eventually('member transfer c').toMatch(/^1: .*choose one of a, b/);
  await eventually('member remove b').toMatch(/^1: .*first repair or remove c, or pass --force/);
  await eventually('member remove x').toMatch(/^1: .*NotFound.*decoraft status/s);
  await eventually('member remove c --json').toBe('0: {"removed":"c"}');

  await eventually('member add c --timeout 0.1').toMatch(/^1: .*start it with an empty directory/s);
  const learner = await startOne({
    id: 'c',
    peers: await freePeers(['c']),
    join: { seeds: [a?.address ?? ''], learner: true, timeoutMs: PATIENT.timeout },
  });
  await eventually('member list').toMatch(/^c +\S+ +learner$/m);
  await eventually('member add c --json').toBe('0: {"added":"c"}');
  await eventually('member list --json').toContain(
    `{"id":"c","address":"${learner.address}","role":"voter"}`,
  );
  await eventually('member transfer c').toBe('0: c is the leader.');
  await eventually('status').toMatch(/^0: /);

  await learner.close();
  await b?.close();
  await eventually('status').toMatch(/^1: .*no majority responds.*Outage/s);
  await eventually('get counter.current --consistency local').toBe('0: 0');
});

it('gets, calls and watches with the types of the cluster', async () => {
  await startCluster(['a'], { groups: { other: () => ({ machines: { counter: new SourceCounter() } }) } });
  const watch = start('machine watch users.onKeyInserted 7 --json');
  await expect.poll(() => watch.errors.join(), PATIENT).toContain('Watching');
  expect(await decoraft('call users.set 7 1815 --json')).toBe('0: null');
  await eventually('get users.get 7 --json').toBe('0: "1815"');
  await expect.poll(() => watch.output, PATIENT).toEqual(['"1815"']);
  watch.interrupt();
  expect(await watch.exited).toBe(0);

  expect(await decoraft('call users.set 8 1906')).toBe('0: Done.');
  expect(await decoraft('call counter.add -2 --group other')).toBe('0: -2');
  await eventually('get counter.current --group main').toBe('0: 0');
  await eventually('call users').toMatch(/^0: users.set\(key: string, value: string\)/);
  for (const [line, message] of Object.entries({
    'call counter.add 1': 'choose one with --group',
    'call counter.add 1 --group x': 'choose one of main, other',
    'call counter.add many --group main': 'counter.add(amount: number): number',
    'get users.set a b': 'run `decoraft call users.set`',
    'get users.gte a': 'choose one of:\n  users.get(key: string)',
    'member remove a b': 'too many arguments',
    'member remove --json': `{"error":{"code":"InvalidArgument","message":"missing required argument 'id'"`,
    'status --addresses=': 'set DECORAFT_ADDRESSES',
  })) {
    await eventually(line).toSatisfy((text: string) => text.startsWith('2: ') && text.includes(message));
  }
});

it('refuses a property that the type of an argument lacks', async () => {
  const notes = createBuild('notes', { parameters: ['{ text: string }'] });
  await startCluster(['a'], { machines: { users: new KeyValue(), notes: new notes.Machine() } });
  for (const line of ['call notes.write', 'get notes.read']) {
    await eventually(`${line} {"text":"a"}`).toMatch(/^0: /);
    expect(await decoraft(`${line} {"text":"a","ifVersion":3}`)).toMatch(/^2: .*"ifVersion" is unknown/);
  }
});

it('explains missing rights, and changes nothing through the addresses of two clusters', async () => {
  const [a] = await startCluster(['a']);
  const stranger = await startOne({ id: 'x', peers: await freePeers(['x']) });
  await eventually(`machine upgrades release --addresses ${a?.address},${stranger.address}`).toMatch(
    /^1: .*another cluster/,
  );
  vi.stubEnv('DECORAFT_SECRET', undefined);
  await eventually('status').toMatch(/^1: .*Unauthenticated.*Set DECORAFT_SECRET/s);
  vi.stubEnv('DECORAFT_TOKEN', await createToken({ secret, id: 'ada' }));
  await eventually('status').toMatch(/^0/);
  for (const line of [
    'member add a',
    'member remove a',
    'member transfer',
    'machine upgrades hold',
    'get counter.current',
  ]) {
    await eventually(line).toMatch(/^1: .*PermissionDenied.*required role/s);
  }
  vi.stubEnv('DECORAFT_TOKEN', await createToken({ secret, id: 'ada', roles: ['decoraft:admin'] }));
  await eventually('call counter.add 0').toBe('0: 0');
});

it('uploads a backup with its hash, and replaces no object', async () => {
  await startCluster(['a']);
  const bucket = new Bucket();
  const store = createServer((request, response) => {
    void buffer(request).then(async (body) => {
      const { headers, method, url = '' } = request;
      const { pathname, searchParams } = new URL(url, 'http://store');
      const [key, prefix] = [
        decodeURIComponent(pathname).replace('/bucket/', ''),
        searchParams.get('prefix'),
      ];
      const isIntact = headers['x-amz-content-sha256'] === createHash('sha256').update(body).digest('hex');
      response.setHeader('connection', 'close');
      if (!isIntact || !headers.authorization?.includes('Credential=id/'))
        return response.writeHead(403).end();
      if (method === 'PUT') bucket.objects.set(key, body);
      if (prefix === null) return response.end(method === 'GET' ? bucket.objects.get(key) : '');
      const keys = (await bucket.list(prefix)).map(
        (name) => `<Contents><Key>${prefix}${name}</Key></Contents>`,
      );
      return response.end(
        `<ListBucketResult><IsTruncated>false</IsTruncated>${keys.join('')}</ListBucketResult>`,
      );
    });
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void store.close());
  await once(store, 'listening');
  vi.stubEnv('AWS_ENDPOINT_URL_S3', `http://127.0.0.1:${(store.address() as AddressInfo).port}`);
  vi.stubEnv('AWS_SECRET_ACCESS_KEY', 'key');
  vi.stubEnv('AWS_ACCESS_KEY_ID', 'id');
  expect(await decoraft('backup create --to s3://bucket/db/a#1')).toMatch(/^0: .*uploaded and verified/s);
  expect(await decoraft('backup create --to s3://bucket/db/a#1')).toMatch(/^1: .*already exists/s);
  expect(await decoraft('backup create --to s3://bucket/../other/a')).toMatch(/^2: .*must be s3:/);
  expect(bucket.keys(/./)).toEqual([expect.stringMatching(/^db\/a#1\/main\/.*\.snapshot$/)]);
  expect(await decoraft('backup list s3://bucket/db/a#1 --verify')).toMatch(/^0: .*Verified main/s);
});

it('shows the call for which a restarted node waits, only to administrators, and skips it', async () => {
  const options = {
    id: 'a',
    peers: await freePeers(['a']),
    dataDir: createDirectory(),
    monitorToken: 'probe',
  };
  const first = await startOne(options);
  const token = await createToken({ secret, id: 'ada', roles: ['decoraft:backend'] });
  const client = await connect([first.address], { token, sessionTimeoutMs: 600_000 });
  // As after a crash, neither an entry nor a snapshot follows the call.
  vi.spyOn(first.raft.groupStatus.node!.verification, 'logDigest').mockReturnValue(undefined);
  await new CounterClient(client, 'counter', { timeoutMs: 60_000 }).add(13);
  await first.raft.close({ handOver: false });
  await first.close();
  breakCounter();
  const { address, raft } = await startOne(options);
  onTestFinished(() => client.close());
  vi.stubEnv('DECORAFT_ADDRESSES', address);

  vi.stubEnv('DECORAFT_TOKEN', token);
  await eventually('status').toMatch(/^1: .*no command runs until entry \d+.*Outage/s);
  const { index } = raft.groupStatus.awaitedCall!.position;
  await eventually('group faults').toMatch(/^1: .*PermissionDenied/);
  for (const path of ['livez', 'readyz']) {
    const response = await fetch(`http://${address}/${path}`, { headers: { authorization: 'Bearer probe' } });
    expect(response.status).toBe(200);
    expect(await response.text()).toContain(`waiting for a decision on entry ${index}`);
  }
  expect(await (await fetch(`http://${address}/readyz`)).text()).toBe('ok\n');

  vi.stubEnv('DECORAFT_TOKEN', await createToken({ secret, id: 'eve', roles: ['decoraft:admin'] }));
  await eventually('group faults').toMatch(/^1: main waits.*counter.add\(13\).*at recurse/s);
  await eventually('group skip 1 --force').toMatch(/^1: .*does not wait for a decision on entry 1/);
  await eventually(`group skip ${index}`).toMatch(/^2: .*pass --force.*counter.add\(13\).*loses data/s);
  expect(await decoraft(`group skip ${index} --force`)).toMatch(/^0: Skipped.*The group continues/s);
  await eventually('group faults').toMatch(/^0: main: 1 failed call.*counter.add\(13\).*at recurse/s);
  await eventually('get counter.current').toBe('0: 0');
  expect(await decoraft(`member inspect ${options.dataDir}`)).not.toMatch(/other files.*faults/);
});
