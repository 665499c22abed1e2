import { assertSpelling } from 'decoraft/internal/base';
import { RpcServer } from 'decoraft/internal/rpc/server';
import { createSecret, type NodeOptions, startNode } from 'decoraft/server';
import { execFileSync } from 'node:child_process';
import { mkdirSync, renameSync, symlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { pathToFileURL } from 'node:url';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import type { Workspace } from '../../../packages/cli/test/command.js';
import { assertSafeguards, listSafeguards } from '../../../packages/decoraft/src/node/safeguards.js';
import { freePeers } from '../../support/node-process.js';
import { count, enterWorkspace, start, type Variables } from './host.js';

const DEVELOPMENT = { DECORAFT_LISTEN: '127.0.0.1:0' };
const PRODUCTION = { ...DEVELOPMENT, NODE_ENV: 'production', DECORAFT_INSECURE: 'true' };

const { unusedAddress } = await freePeers(['unusedAddress']);

let workspace: Workspace;
beforeEach(() => void (workspace = enterWorkspace()));

/** Starts a node, and returns how often a node has run with its data. */
async function run(variables: Variables, options: Partial<NodeOptions> = {}): Promise<number> {
  await using node = await start(variables, options);
  return await count(node, 1);
}

describe('the default directory', () => {
  it.each([DEVELOPMENT, PRODUCTION])(
    'is not created beside the data of another host name: %o',
    async (mode) => {
      await run(DEVELOPMENT, { id: 'web-4f2a' });
      await expect(run(mode)).rejects.toThrow(
        "./data/web-4f2a has that of node 'web-4f2a'; set id (DECORAFT_ID)",
      );
      expect(workspace.list('data')).not.toContain(hostname());
      expect(await run(mode, { id: 'web-4f2a', dataDir: 'data/web-4f2a' })).toBe(2);
    },
  );

  it('is not created within the data of a node, or beside damaged data', async () => {
    await run(DEVELOPMENT, { id: 'a', dataDir: 'data' });
    await expect(run(DEVELOPMENT)).rejects.toThrow("./data has that of node 'a'");
    workspace.remove('data');
    workspace.write('data/a/metadata', 'damaged');
    await expect(run(DEVELOPMENT)).rejects.toThrow('./data/a has files that cannot be read');
  });

  it('is created in development beside other files, and for each named node', async () => {
    workspace.write('data/cities.csv', '');
    workspace.write('data/images/logo.png', '');
    expect([await run(DEVELOPMENT), await run(DEVELOPMENT, { id: 'b' }), await run(DEVELOPMENT)]).toEqual([
      1, 1, 2,
    ]);
  });

  it('is never created in production', async () => {
    await expect(run(PRODUCTION, { id: 'a' })).rejects.toThrow('set dataDir (DECORAFT_DATA)');
    expect(workspace.has('data')).toBe(false);
  });

  it('opens in production without marks, as 1.0.0-rc.5 has left it, but not with data from development', async () => {
    await run(DEVELOPMENT);
    await expect(run(PRODUCTION)).rejects.toThrow('has data from development; set dataDir (DECORAFT_DATA)');
    workspace.remove(`data/${hostname()}/marks`);
    expect([await run(PRODUCTION), await run(PRODUCTION)]).toEqual([2, 3]);
  });
});

describe('an option that contradicts its variable', () => {
  it.each(['./data/a', ':memory:'])('is refused for the new directory %s', async (dataDir) => {
    await expect(run({ ...PRODUCTION, DECORAFT_DATA: 'volume' }, { dataDir })).rejects.toThrow(
      `the option dataDir is ${dataDir}, but DECORAFT_DATA is volume`,
    );
    expect([workspace.has('data'), workspace.has('volume')]).toEqual([false, false]);
  });

  it('is not another path of the same directory', async () => {
    expect(
      await run({ ...PRODUCTION, DECORAFT_DATA: workspace.path('volume/') }, { dataDir: './volume' }),
    ).toBe(1);
    mkdirSync('second');
    symlinkSync('second', 'link');
    expect(await run({ ...PRODUCTION, DECORAFT_DATA: 'link' }, { dataDir: 'second' })).toBe(1);
  });

  it('keeps a directory with data, and `status` names even a follower until the data has moved', async () => {
    const peers = await freePeers(['a', 'b']);
    const mode = { NODE_ENV: 'production', DECORAFT_INSECURE: 'true' };
    const settings = { electionTicks: 3 };
    const log = vi.fn<(level: string, message: string) => void>();
    await using leader = await start(mode, { id: 'a', peers: { a: peers['a']! }, dataDir: 'a', settings });
    await count(leader, 1);
    const readStatus = async (variables: Variables, dataDir?: string): Promise<string> => {
      const options = { id: 'b', peers, settings, logger: { log }, ...(dataDir && { dataDir }) };
      await using follower = await start({ ...mode, ...variables }, options);
      await expect.poll(() => follower.monitor.checkReadiness()).toEqual([]);
      await leader.raft.transferLeadership('a');
      const read = async () => (await workspace.run('status', '--addresses', leader.address)).output;
      await expect.poll(read).toMatch(/^(Healthy: all nodes follow a|Needs attention)/m);
      return await read();
    };
    await readStatus({}, 'b');

    const status = await readStatus({ DECORAFT_DATA: 'volume' }, 'b');
    expect(status).toContain('node b: the option dataDir is b, but DECORAFT_DATA is volume');
    expect(status).not.toContain('Healthy');
    expect(log).toHaveBeenCalledWith('warn', expect.stringContaining('move its data to volume'), undefined);
    renameSync('b', 'volume');
    expect(await readStatus({ DECORAFT_DATA: 'volume' })).toContain('Healthy');
  });

  it('is refused for the place and the key of the backup, without showing a key', async () => {
    const [to, key] = [pathToFileURL('backup').href, '7c'.repeat(32)];
    const variables = { ...PRODUCTION, DECORAFT_DATA: 'a', DECORAFT_BACKUP: to, DECORAFT_BACKUP_KEY: key };
    await expect(run(variables, { backup: { to: `${to}2` } })).rejects.toThrow(
      `the option backup.to is ${to}2, but DECORAFT_BACKUP is ${to};`,
    );
    await expect(run(variables, { backup: { key: '5a'.repeat(32) } })).rejects.toThrow(
      'the option backup.key differs from DECORAFT_BACKUP_KEY; remove one of them',
    );
    expect(await run(variables, { backup: { to: `${to}/`, key: [key] } })).toBe(1);
  });
});

describe('a safeguard', () => {
  const variables = { ...PRODUCTION, DECORAFT_DATA: 'a' };

  it('is dropped by one start with DECORAFT_WITHOUT, and applies again once it is set', async () => {
    const backedUp = { ...variables, DECORAFT_BACKUP: pathToFileURL('backup').href };
    await run(backedUp);
    await expect(run(variables)).rejects.toThrow('missing: backup (DECORAFT_BACKUP); set them again');
    await expect(run({ ...variables, NODE_ENV: undefined, DECORAFT_WITHOUT: 'backup' })).rejects.toThrow(
      'DECORAFT_WITHOUT=backup,production for one start',
    );
    expect([await run({ ...variables, DECORAFT_WITHOUT: 'backup' }), await run(variables)]).toEqual([2, 3]);
    await run(backedUp);
    await expect(run(variables)).rejects.toThrow('DECORAFT_BACKUP');
    expect((await workspace.run('inspect', 'a')).output).not.toContain('marks');
  });

  it('keeps an insecure node from opening to all when it loses its secret', async () => {
    await (await start({ ...variables, DECORAFT_SECRET: createSecret() })).close();
    await expect(run(variables)).rejects.toThrow('missing: secret (DECORAFT_SECRET)');
  });

  it('is the endpoint of a backup in S3', () => {
    const options = { machines: {}, backup: { to: 's3://bucket/shop' } };
    const marks = listSafeguards(options, { AWS_ENDPOINT_URL: 'https://s3.example.org' });
    expect(() => assertSafeguards(options, {}, marks)).toThrow(
      'missing: backup.endpoint (AWS_ENDPOINT_URL);',
    );
  });

  it('is not recorded by a start that fails, or in development', async () => {
    await run({ ...DEVELOPMENT, DECORAFT_DATA: 'a', DECORAFT_MONITOR_TOKEN: 'token' });
    await expect(run({ ...variables, DECORAFT_BACKUP: 'nonsense' })).rejects.toThrow('nonsense');
    expect(await run(variables)).toBe(2);
  });
});

describe('a misspelled variable', () => {
  it.each([
    ['DECORAFT_PEER', 'DECORAFT_PEERS'],
    ['DECORAFT_SERCET', 'DECORAFT_SECRET'],
    ['DECORAFT_BAKUP_KEY', 'DECORAFT_BACKUP_KEY'],
    ['DECORAFT_BACKUP_KY', 'DECORAFT_BACKUP_KEY'],
    ['DECORAFT_BACKUP_KEY_FILE', 'DECORAFT_BACKUP_KEY'],
    ['DECORAFT_BACKUP_URL', 'DECORAFT_BACKUP'],
    ['DECORAFT_DATADIR', 'DECORAFT_DATA'],
    ['DECORAFT_DATA_PORT', 'DECORAFT_DATA'],
    ['decoraft_data ', 'DECORAFT_DATA'],
    ['decoraft_peer', 'DECORAFT_PEERS'],
  ])('%j is refused with the name %s, also if that is set, and without its value', (name, nearest) => {
    const refusal = `the unknown variable "${name}" is set, and the nearest known one is ${nearest}; correct`;
    expect(() => assertSpelling({ [name]: 'hush' })).toThrow(refusal);
    expect(() => assertSpelling({ [name]: 'hush', [nearest]: 'other' })).toThrow(refusal);
    expect(() => assertSpelling({ [name]: 'hush' })).not.toThrow('hush');
    expect(() => assertSpelling({ [name]: '' })).not.toThrow();
  });

  it.each(['\uFEFFDECORAFT_BACKUP_KEY', '\uFEFF# The key\nDECORAFT_BACKUP_KEY'])(
    '%j is refused for its byte order mark',
    (name) => {
      const refusal = /"\\uFEFF.*is DECORAFT_BACKUP_KEY; save the file .* without a byte order mark/;
      expect(() => assertSpelling({ [name]: 'value' })).toThrow(refusal);
    },
  );

  it('does not let a node found a cluster of its own, or a plain server start', async () => {
    const variables = { ...PRODUCTION, DECORAFT_PEER: 'a=127.0.0.1:1,b=127.0.0.1:2,c=127.0.0.1:3' };
    const refusal = '"DECORAFT_PEER" is set, and the nearest known one is DECORAFT_PEERS';
    await expect(run(variables, { id: 'a', dataDir: 'a' })).rejects.toThrow(refusal);
    expect(workspace.has('a')).toBe(false);
    await expect(startNode({ machines: false, handleSignals: false })).rejects.toThrow(refusal);
  });

  it('is none that a file of this repository names', () => {
    const excluded = [':!CHANGELOG.md', ':!test/node/settings/lost-settings.slow.test.ts'];
    const args = [
      'grep',
      '--no-index',
      '--exclude-standard',
      '-Ioh',
      'DECORAFT_[A-Z_]\\+',
      '--',
      '.',
      ...excluded,
    ];
    const names = execFileSync('git', args, { cwd: new URL('../../..', import.meta.url), encoding: 'utf8' });
    expect(names).toContain('DECORAFT_TEST_SEED');
    assertSpelling(Object.fromEntries(names.split('\n').map((name) => [name, 'value'])));
  });

  it('is not one that Kubernetes adds for a service, or one of another program', async () => {
    const links = {
      DECORAFT_DATA_SERVICE_HOST: '10.96.0.9',
      DECORAFT_DATA_SERVICE_PORT: '2100',
      DECORAFT_BACKUP_SERVICE_PORT_HTTP: '80',
      DECORAFT_BACKUP_PORT: 'tcp://10.96.0.9:80',
      DECORAFT_PEERS_PORT_2100_TCP: 'tcp://10.96.0.9:2100',
      DECORAFT_PEERS_PORT_2100_TCP_ADDR: '10.96.0.9',
      DECORAFT_CONSOLE_PORT_53_UDP_PROTO: 'udp',
    };
    expect(await run({ ...DEVELOPMENT, ...links, NODE_ENV_FILE: '.env', MY_DECORAFT_VERSION: '1' })).toBe(1);
  });

  it('is reported before the consequences of the missing one', async () => {
    const variables = { NODE_ENV: 'production', DECORAFT_PEERS: 'a=127.0.0.1:0', '\uFEFFDECORAFT_ID': 'a' };
    await expect(run(variables)).rejects.toThrow('known one is DECORAFT_ID');
  });

  it('of S3 or Node.js is refused, and a server without startNode refuses one too', async () => {
    await expect(run({ ...DEVELOPMENT, '\uFEFFAWS_ENDPOINT_URL': 'value' })).rejects.toThrow(
      'known one is AWS_ENDPOINT_URL',
    );
    await expect(run({ ...DEVELOPMENT, NODE_ENV: undefined, node_env: 'production' })).rejects.toThrow(
      'known one is NODE_ENV',
    );
    vi.unstubAllEnvs();
    vi.stubEnv('DECORAFT_SECRET_FILE', '/run/secrets/decoraft');
    expect(() => new RpcServer({ address: '127.0.0.1:0' })).toThrow('known one is DECORAFT_SECRET');
  });
});

describe('the command line', () => {
  const line = `DECORAFT_SECRET=${createSecret()}\r\n`;

  it.each(['\uFEFF', '\uFEFF# A comment\r\n'])('reads a .env that begins with %j', async (beginning) => {
    workspace.write('.env', beginning + line);
    expect(await workspace.run('secret', '--pin')).toMatchObject({ code: 0, errors: '' });
  });

  it('refuses a .env in UTF-16', async () => {
    workspace.write('.env', Buffer.from(line, 'utf16le').toString());
    expect((await workspace.run('secret', '--pin')).errors).toContain('save it as UTF-8');
  });

  it.each([
    ['DECORAFT_SECRET_FILE', ['secret', '--pin']],
    ['DECORAFT_BACKUP_KEY_FILE', ['backup', 'create', '--addresses', unusedAddress!, '--to', 'copy']],
    ['DECORAFT_BAKUP_KEY', ['backup', 'create', '--addresses', unusedAddress!, '--to', 'copy']],
    ['DECORAFT_TLS_CRT', ['status', '--addresses', unusedAddress!]],
  ])('refuses %s, in .env and in the environment', async (name, args) => {
    workspace.write('.env', `${line}${name}=key.txt`);
    expect((await workspace.run(...args)).errors).toContain(`the unknown variable "${name}"`);
    workspace.write('.env', line);
    vi.stubEnv(name, 'key.txt');
    expect((await workspace.run(...args)).errors).toContain(`the unknown variable "${name}"`);
  });
});
