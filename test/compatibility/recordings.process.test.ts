import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { Results, TopicName } from './application/client/main.js';
import { Deployment } from './deployment.js';
import { LIMIT_MS, Project } from './project.js';
import { getRecording, RELEASED, ROOT } from './released.js';

/** A key of HTTP lasts for a day. The hashes of the replay and the rolling upgrade cover these keys. */
const EXPIRED: readonly TopicName[] = ['httpKeys'];
/** A read token or a session belongs to one cluster. */
const NOT_IN_A_NEW_CLUSTER: readonly TopicName[] = ['briefSessions', 'readTokens', 'sealedSessions'];
/** `decoraft import` leaves out files, runs and a running `sendEach`. The new cluster has another key for cursors. */
const NOT_IMPORTED: readonly TopicName[] = ['cursors', 'files', 'rangeMessages', 'workflows'];
/** The topics that the dump of a version never held. */
const NOT_DUMPED: Readonly<Record<string, readonly TopicName[]>> = {
  '1.0.0-rc.5': ['namedSubscriptions', 'pauses'],
};
/** The same for its backup. */
const NOT_BACKED_UP: Readonly<Record<string, readonly TopicName[]>> = { '1.0.0-rc.5': ['files'] };

/** Makes `context.randomUUID` return other values, as another engine might for any built-in. */
const OTHER_ENGINE = `
import { getNewestSemantics } from 'decoraft/internal/state-machine';
const { commands } = getNewestSemantics();
const { createRandom } = commands;
commands.createRandom = (seed, index, ordinal) => createRandom(seed, index, ordinal + 1);
`;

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
    const { decoraft, deployment, site } = await deploy('a', 'a-files', 'backup');
    await deployment.start(project);
    await readAndFinish(deployment, EXPIRED);

    // The node takes over from the recorded writer of the backup, and begins no second history.
    await deployment.nodes[0]!.kill('SIGTERM');
    const listHistories = (folder: string) => readdirSync(join(folder, 'backup/main'));
    expect(listHistories(site)).toEqual(listHistories(recording));
    await decoraft('backup', 'list', join(site, 'backup'), '--app', 'dist/code.js', '--verify');
  });

  // This version was recorded with a Node.js on which today's build does not run.
  if (version === '1.0.0-rc.6')
    it('names the way to restore its backup if a call has another result', async () => {
      const { deployment, site } = await deploy('backup');
      writeFileSync(project.path('other-engine.js'), OTHER_ENGINE);
      const target = ['--to', join(site, 'a'), '--id', 'a', '--address', deployment.nodes[0]!.address];
      const restore = [
        project.command,
        'backup',
        'restore',
        join(site, 'backup'),
        '--app',
        'dist/code.js',
        ...target,
      ];
      await expect(
        project.run(['--import=./other-engine.js', ...restore], deployment.variables),
      ).rejects.toThrow(
        /Node\.js: (\S+) then, .* restore the backup with Decoraft 1\.0\.0-rc\.6 and Node\.js \1;/s,
      );
    });

  it('has a backup that is verified and restored', async () => {
    const { decoraft, deployment, site } = await deploy('backup');
    const node = deployment.nodes[0]!;
    const source = [join(site, 'backup'), '--app', 'dist/code.js'];
    await decoraft('backup', 'list', ...source, '--verify');
    const target = ['--to', node.dataDir, '--id', node.id, '--address', node.address];
    await decoraft('backup', 'restore', ...source, ...target, '--replace');
    await deployment.start(project);
    await readAndFinish(deployment, [...EXPIRED, ...NOT_IN_A_NEW_CLUSTER, ...(NOT_BACKED_UP[version] ?? [])]);
  });

  it('has a dump that is imported', async () => {
    const { decoraft, deployment, site } = await deploy('dump');
    await deployment.start(project);
    await decoraft('import', join(site, 'dump'), '--leave-out', '--run-pending', '--app', 'dist/code.js');
    const missing = [...NOT_IMPORTED, ...(NOT_DUMPED[version] ?? [])];
    await readAndFinish(deployment, [...EXPIRED, ...NOT_IN_A_NEW_CLUSTER, ...missing]);
  });
});
