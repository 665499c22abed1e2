import { run } from '@decoraft/cli';
import { connect } from 'decoraft/client';
import { systemClock } from 'decoraft/internal/base';
import {
  createSecret,
  type DecoraftNode,
  Files,
  FilesClient,
  type NodeOptions,
  restoreBackup,
  type RestoreOptions,
  sendFile,
  startNode,
  takeBackup,
} from 'decoraft/server';
import { randomBytes } from 'node:crypto';
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { getRecording } from '../../compatibility/released.js';
import { closeAll, later } from '../../support/later.js';
import { freePeers } from '../../support/node-process.js';

const CONTENT = randomBytes(600_000);
const KEY = 'k'.repeat(32);
const PATIENT = { timeout: 20_000, interval: 20 };

let root: string;
let peers: Record<string, string>;
let shared: Partial<NodeOptions>;
const nodes = new Map<string, DecoraftNode>();

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'decoraft-files-'));
  shared = {};
});
afterEach(async () => {
  await closeAll();
  await stop(...nodes.keys());
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  rmSync(root, { recursive: true });
});

async function start(id: string, minFreeBytes = 0): Promise<void> {
  const services = { files: new Files({ directory: join(root, `${id}-files`), minFreeBytes }) };
  const logger = { log: () => undefined };
  nodes.set(
    id,
    await startNode({ id, peers, dataDir: join(root, id), machines: {}, services, logger, ...shared }),
  );
}

async function startCluster(...ids: string[]): Promise<void> {
  peers = await freePeers(ids);
  await Promise.all(ids.map((id) => start(id)));
  await untilReady(...ids);
}

async function stop(...ids: string[]): Promise<void> {
  await Promise.all(ids.map((id) => nodes.get(id)!.close()));
  for (const id of ids) nodes.delete(id);
}

async function destroy(...ids: string[]): Promise<void> {
  await stop(...ids);
  for (const id of ids)
    for (const folder of [id, `${id}-files`]) rmSync(join(root, folder), { recursive: true, force: true });
}

const checkReadiness = (id: string) => nodes.get(id)!.monitor.checkReadiness();
const findProblems = (id: string) => nodes.get(id)!.raft.groupStatus.findProblems();
const listProblems = (id: string) => findProblems(id).map(({ message }) => message);
const has = (id: string, hash: string): boolean => existsSync(join(root, `${id}-files`, hash));
const remembersFiles = (id: string): boolean => existsSync(join(root, id, 'marks', 'files.files'));
const isIntact = (id: string, hash: string): boolean =>
  readFileSync(join(root, `${id}-files`, hash)).equals(CONTENT);

async function untilReady(...ids: string[]): Promise<void> {
  for (const id of ids) await expect.poll(() => checkReadiness(id), PATIENT).toEqual([]);
}

const openCluster = async () => later(await connect(Object.values(peers), { secret: shared.secret }));

async function send(content: Uint8Array | string = CONTENT, to?: string): Promise<string> {
  writeFileSync(join(root, 'source'), content);
  return sendFile(await openCluster(), join(root, 'source'), to ? { to: [peers[to]!] } : {});
}

async function remove(hash: string): Promise<void> {
  await new FilesClient((await openCluster()).node(peers['a']!), 'files').delete(hash);
}

async function decoraft(...args: string[]): Promise<{ exitCode: number; text: string }> {
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const untilInterrupted = () => new Promise<never>(() => undefined);
  const exitCode = await run(args, {
    cwd: root,
    print,
    printError: print,
    printOver: undefined,
    untilInterrupted,
  });
  return { exitCode, text: lines.join('\n') };
}

const readStatus = () => decoraft('status', '--addresses', Object.values(peers).join(','));

describe('the files of a cluster', { timeout: 60_000 }, () => {
  it('survive the replacement of each node in turn, including those of 1.0.0-rc.5', async () => {
    const recorded = join(getRecording('1.0.0-rc.5'), 'a-files');
    cpSync(recorded, join(root, 'a-files'), { recursive: true });
    shared = { secret: createSecret() };
    await startCluster('a', 'b', 'c');
    const hash = await send();
    const hashes = [...readdirSync(recorded), hash, await send('')];
    for (const id of ['a', 'b', 'c']) {
      await destroy(id);
      await start(id);
      await untilReady(id);
      expect(hashes.filter((each) => !has(id, each))).toEqual([]);
      expect(isIntact(id, hash)).toBe(true);
    }
  });

  it('keep a node that cannot store them from being ready or healthy', async () => {
    await startCluster('a', 'b', 'c');
    await send();
    await destroy('c');
    await start('c', 2 ** 52);
    await expect
      .poll(() => checkReadiness('c'), PATIENT)
      .toEqual([expect.stringMatching(/lacks 1 file.*DiskFull/)]);
    const { exitCode, text } = await readStatus();
    expect(text).toMatch(/node c: this node lacks 1 file\(s\).*cannot survive a failure/s);
    expect(text).not.toContain('Healthy');
    expect(exitCode).toBe(1);
  });

  it('are replaced if a copy is cut while its node runs', async () => {
    await startCluster('a', 'b');
    const hash = await send();
    writeFileSync(join(root, 'a-files', hash), CONTENT.subarray(0, 1_000));
    await expect.poll(() => isIntact('a', hash), PATIENT).toBe(true);
  });

  it('stay deleted when a node returns with a copy, and can be sent again', async () => {
    await startCluster('a', 'b', 'c');
    const hash = await send();
    await stop('c');
    await untilReady('a', 'b');
    await remove(hash);
    expect(['a', 'b', 'c'].map((id) => has(id, hash))).toEqual([false, false, true]);
    await stop('a', 'b');
    await Promise.all(['a', 'b', 'c'].map((id) => start(id)));
    await untilReady('a', 'b', 'c');
    expect(['a', 'b', 'c'].filter((id) => has(id, hash))).toEqual([]);
    await send(CONTENT, 'c');
    await expect.poll(() => ['a', 'b', 'c'].every((id) => has(id, hash)), PATIENT).toBe(true);
  });

  it('include one that 1.0.0-rc.5 has stored again after its deletion', async () => {
    await startCluster('a');
    const hash = await send();
    await remove(hash);
    await stop('a');
    writeFileSync(join(root, 'a-files', hash), CONTENT);
    await start('a');
    await untilReady('a');
    expect(has('a', hash)).toBe(true);
    expect(listProblems('a')).toEqual([]);
  });

  it('are reported, but keep no node unready, if no copy is left', async () => {
    await startCluster('a');
    const hash = await send();
    await stop('a');
    rmSync(join(root, 'a-files'), { recursive: true });
    await start('a');
    await untilReady('a');
    expect((await readStatus()).text).toContain('which no node has');
    expect(findProblems('a')).toMatchObject([
      { remedy: 'Its log names them. Send them again, or delete them.' },
    ]);
    const taking = takeBackup({ from: [peers['a']!], to: join(root, 'single') });
    await expect(taking).rejects.toThrow(`lacks file ${hash}`);
    await remove(hash);
    expect((await readStatus()).text).toContain('Healthy');
  });
});

describe('a backup', { timeout: 60_000 }, () => {
  function listObjects(folder: string, hash: string): string[] {
    const paths = readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' });
    return paths.filter((path) => path.includes(hash)).map((path) => join(root, folder, path));
  }

  function useBackup(options: NodeOptions['backup'] = {}): void {
    shared = {
      backup: { to: pathToFileURL(join(root, 'backup')).href, key: KEY, intervalMs: 50, ...options },
    };
  }

  async function untilBackedUp(): Promise<void> {
    await expect.poll(() => [...nodes.keys()].flatMap(listProblems), PATIENT).toEqual([]);
  }

  async function restore(folder: string, options: Partial<RestoreOptions> = {}): Promise<void> {
    const target = { directory: join(root, 'a'), id: 'a', address: peers['a']! };
    await restoreBackup({ from: join(root, folder), key: KEY, machines: {}, ...target, ...options });
    shared = {};
    await Promise.all(Object.keys(peers).map((id) => start(id)));
    await untilReady(...Object.keys(peers));
  }

  it('encrypts the files, and returns those that are not deleted to all nodes', async () => {
    useBackup();
    await startCluster('a', 'b', 'c');
    const hash = await send();
    const deleted = await send('deleted');
    await untilBackedUp();
    await remove(deleted);
    await untilBackedUp();
    await destroy('a', 'b', 'c');
    const content = listObjects('backup', hash).find((path) => path.endsWith('.file'))!;
    expect(readFileSync(content).includes(CONTENT.subarray(0, 32))).toBe(false);
    await restore('backup');
    expect(['a', 'b', 'c'].map((id) => isIntact(id, hash))).toEqual([true, true, true]);
    expect(has('a', deleted)).toBe(false);
  });

  it('returns a deleted file for an earlier moment, also beside the old directory of files', async () => {
    useBackup();
    await startCluster('a');
    const hash = await send();
    await untilBackedUp();
    const at = new Date(Math.floor(nodes.get('a')!.raft.groupStatus.node!.logClock.now()));
    await remove(hash);
    await stop('a');
    rmSync(join(root, 'a'), { recursive: true });
    await restore('backup', { at });
    expect(isIntact('a', hash)).toBe(true);
  });

  it('loses a deleted file with the retention, and keeps the others', async () => {
    useBackup({ retentionMs: 300 });
    await startCluster('a');
    const kept = await send();
    const deleted = await send('deleted');
    await untilBackedUp();
    expect(listObjects('backup', deleted)).toHaveLength(2);
    await remove(deleted);
    await expect.poll(() => listObjects('backup', deleted), PATIENT).toEqual([]);
    expect(listObjects('backup', kept)).toHaveLength(2);
  });

  it('replaces the lost copy of a single node, and follows a change of the key', async () => {
    useBackup();
    await startCluster('a');
    const hash = await send();
    await untilBackedUp();
    await stop('a');
    rmSync(join(root, 'a-files'), { recursive: true });
    const key = 'n'.repeat(32);
    useBackup({ key: [key, KEY] });
    await start('a');
    await untilReady('a');
    await untilBackedUp();
    expect(isIntact('a', hash)).toBe(true);
    await destroy('a');
    await restore('backup', { key });
    expect(isIntact('a', hash)).toBe(true);
  });

  it('takes the files from another member if its node lacks the service, which status reports', async () => {
    await startCluster('a', 'b', 'c');
    const hash = await send();
    await stop('c');
    shared = { services: {} };
    await start('c');
    await untilReady('a', 'b', 'c');
    await expect.poll(() => findProblems('a'), PATIENT).toMatchObject([{ code: 'files-missing', node: 'c' }]);
    expect(await readStatus()).toEqual({
      exitCode: 1,
      text: expect.stringContaining('lacks the service files') as string,
    });
    await takeBackup({ from: [peers['c']!], to: join(root, 'single') });
    expect(listObjects('single', hash)).toHaveLength(2);

    for (const id of ['a', 'b']) rmSync(join(root, `${id}-files`, hash));
    await expect(takeBackup({ from: [peers['c']!], to: join(root, 'other') })).rejects.toThrow(
      `lacks file ${hash}`,
    );
  });

  it('that is taken once fails while no running node has the service of the files', async () => {
    const take = (folder: string) => takeBackup({ from: [peers['b']!], to: join(root, folder) });
    const restart = async (...ids: string[]): Promise<void> => {
      await stop(...ids);
      await Promise.all(ids.map((id) => start(id)));
    };
    await startCluster('a', 'b', 'c');
    await send();
    // The node b only learns of the files from the requests of a, and c remembers its own.
    await stop('b');
    rmSync(join(root, 'b', 'marks'), { recursive: true, force: true });
    shared = { services: {} };
    await start('b');
    await restart('c');
    await expect.poll(() => findProblems('a').length, PATIENT).toBe(2);
    await stop('a');
    await restart('b', 'c');
    expect(['b', 'c'].map(remembersFiles)).toEqual([true, true]);
    await expect(take('single')).rejects.toThrow('lacks the service files, which has files');

    vi.stubEnv('DECORAFT_WITHOUT', 'files');
    await restart('b', 'c');
    vi.unstubAllEnvs();
    await restart('b');
    await take('abandoned');
  });

  it('that is taken once needs no service whose files are all deleted', async () => {
    await startCluster('a');
    const hash = await send();
    await expect.poll(() => remembersFiles('a'), PATIENT).toBe(true);
    await remove(hash);
    await stop('a');
    shared = { services: {} };
    await start('a');
    expect(await takeBackup({ from: [peers['a']!], to: join(root, 'single') })).toHaveLength(1);
  });

  it('receives a file again that it has lost', async () => {
    useBackup();
    await startCluster('a');
    const hash = await send();
    await untilBackedUp();
    rmSync(listObjects('backup', hash).find((path) => path.endsWith('.file'))!);
    const readMs = systemClock.monotonicMs.bind(systemClock);
    vi.spyOn(systemClock, 'monotonicMs').mockImplementation(() => readMs() + 30_000);
    await expect.poll(() => listObjects('backup', hash), PATIENT).toHaveLength(2);
  });

  it('has one problem with a wrong key, and none in a held copy', async () => {
    useBackup();
    await startCluster('a');
    await send();
    await untilBackedUp();
    await stop('a');
    useBackup({ key: 'n'.repeat(32) });
    await start('a');
    await untilReady('a');
    await expect
      .poll(() => findProblems('a'), PATIENT)
      .toMatchObject([
        { code: 'backup-behind', message: expect.stringContaining('DECORAFT_BACKUP_KEY') as string },
      ]);

    await destroy('a');
    const target = { directory: join(root, 'a'), id: 'a', address: peers['a']! };
    await restoreBackup({ from: join(root, 'backup'), key: KEY, machines: {}, ...target });
    useBackup();
    await start('a');
    await untilReady('a');
    expect(findProblems('a')).toMatchObject([{ code: 'copy-held' }]);
  });

  it('that is taken once has the files, and fails --verify if one is damaged or missing', async () => {
    vi.stubEnv('DECORAFT_BACKUP_KEY', KEY);
    await startCluster('a');
    const hash = await send();
    await takeBackup({ from: [peers['a']!], to: join(root, 'single') });
    await destroy('a');
    await restore('single', { erasures: 'none' });
    expect(isIntact('a', hash)).toBe(true);

    const verify = () => decoraft('backup', 'list', 'single', '--verify');
    expect(await verify()).toEqual({
      exitCode: 0,
      text: expect.stringContaining('Verified 1 file') as string,
    });
    const path = listObjects('single', hash).find((each) => each.endsWith('.file'))!;
    const damaged = readFileSync(path);
    damaged[400_000]! ^= 1;
    writeFileSync(path, damaged);
    expect(await verify()).toEqual({
      exitCode: 1,
      text: expect.stringContaining('.file is damaged') as string,
    });
    rmSync(path);
    expect(await verify()).toEqual({
      exitCode: 1,
      text: expect.stringContaining('.file is missing') as string,
    });
    await destroy('a');
    await expect(restore('single', { erasures: 'none' })).rejects.toThrow('.file is missing');
  });
});
