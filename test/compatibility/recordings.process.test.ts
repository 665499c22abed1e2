import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { Results, TopicName } from './application/client/main.js';
import { Deployment } from './deployment.js';
import { LIMIT_MS, Project } from './project.js';
import { getRecording, RELEASED, ROOT } from './released.js';

/** A key of HTTP lasts for a day. The hashes of the replay and the rolling upgrade cover these keys. */
const EXPIRED: readonly TopicName[] = ['httpKeys'];
/** A read token belongs to one cluster, and neither a dump nor a backup of 1.0.0-rc.5 has the files of `sendFile`. */
const NOT_IN_A_NEW_CLUSTER: readonly TopicName[] = ['readTokens', 'files'];
/** `decoraft import` leaves out runs and a running `sendEach`. The new cluster has another key for cursors. */
const NOT_IMPORTED: readonly TopicName[] = ['cursors', 'rangeMessages', 'workflows'];
/** The topics that the dump of a version never held. */
const NOT_DUMPED: Readonly<Record<string, readonly TopicName[]>> = {
  '1.0.0-rc.5': ['namedSubscriptions', 'pauses'],
};

describe.each(RELEASED)('the recording of $version', { timeout: LIMIT_MS }, ({ version }) => {
  const recording = getRecording(version);
  let scratch: string;
  let project: Project;

  beforeAll(async () => {
    scratch = mkdtempSync(join(tmpdir(), 'decoraft-recording-'));
    project = new Project(join(scratch, 'project'), { decoraft: ROOT, sources: join(recording, 'project') });
    await project.releaseAndBuild();
  }, LIMIT_MS);

  afterAll(() => rmSync(scratch, { recursive: true, force: true }));

  /** Creates a deployment with copies of some folders of the recording. */
  async function deploy(...folders: string[]) {
    const site = mkdtempSync(join(scratch, 'site-'));
    for (const folder of folders) cpSync(join(recording, folder), join(site, folder), { recursive: true });
    const deployment = await Deployment.create(site);
    onTestFinished(() => deployment.kill());
    const decoraft = (...args: string[]) => deployment.decoraft(project, ...args);
    return { site, deployment, decoraft };
  }

  async function readAndFinish(deployment: Deployment, skipped: readonly TopicName[]): Promise<void> {
    const clients = readFileSync(join(recording, 'clients.json'), 'utf8');
    const { notes, reads } = JSON.parse(clients) as Record<'notes' | 'reads', Results>;
    for (const round of Object.values(reads)) for (const topic of skipped) delete round[topic];
    // A later version may add properties to a result.
    expect(await deployment.runStep(project, 'read', notes, { skipped })).toMatchObject(reads);
    await deployment.runStep(project, 'finish', notes, { skipped });
    expect(deployment.listDivergences()).toEqual([]);
  }

  it.each(['a', 'backup'])('replays the log in %s to the recorded hashes', async (folder) => {
    const { decoraft, site } = await deploy(folder);
    await decoraft('history', 'replay', join(site, folder), '--check', '--app', 'dist/code.js');
  });

  it('has a data directory that opens', async () => {
    const { deployment } = await deploy('a', 'a-files', 'backup');
    await deployment.start(project);
    await readAndFinish(deployment, EXPIRED);
  });

  it('has a backup that is verified and restored', async () => {
    const { decoraft, deployment, site } = await deploy('backup');
    const node = deployment.nodes[0]!;
    const source = [join(site, 'backup'), '--app', 'dist/code.js'];
    await decoraft('backup', 'list', ...source, '--verify');
    const target = ['--to', node.dataDir, '--id', node.id, '--address', node.address];
    await decoraft('backup', 'restore', ...source, ...target, '--replace');
    await deployment.start(project);
    await readAndFinish(deployment, [...EXPIRED, ...NOT_IN_A_NEW_CLUSTER]);
  });

  it('has a dump that is imported', async () => {
    const { decoraft, deployment, site } = await deploy('dump');
    await deployment.start(project);
    await decoraft('import', join(site, 'dump'), '--leave-out', '--app', 'dist/code.js');
    const missing = [...NOT_IMPORTED, ...(NOT_DUMPED[version] ?? [])];
    await readAndFinish(deployment, [...EXPIRED, ...NOT_IN_A_NEW_CLUSTER, ...missing]);
  });
});
