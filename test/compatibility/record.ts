/**
 * `npm run record` records the newest semantics and rules again, unless a released version has them.
 * `npm run record -- COMMIT [VERSION]` records the application as the build of that commit stores it, and adds
 * the commit to the released versions. The default of VERSION is the version in the commit's manifest.
 */
import { RULES_VERSION } from 'decoraft/internal/protocol';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { globSync } from 'tinyglobby';
import { getRecording as getSemanticsRecording } from '../semantics/recording.js';
import { getRulesRecording } from '../semantics/rules/recording.js';
import { until } from '../support/node-process.js';
import { getBuild } from './build.js';
import { Deployment } from './deployment.js';
import { listEntryShapes } from './entries.js';
import { APPLICATION, Project } from './project.js';
import { getRecording, git, hashFolder, LIST_PATH, RELEASED, ROOT } from './released.js';

/** All kinds that a leader proposes, except `reject-states`, which needs nodes that disagree. */
const LEADER_KINDS =
  `advance-time agree-machines configure erasure.erase events-seen expire-sessions hold-upgrades
  pauses.set remove-machine repair.entity repair.linked resolve-messages reuse-machine seal-session
  split.confirm split.deliver split.start state-check state-hashes user-turns verdict workflows.reply`.split(
    /\s+/,
  );
/** A node that opens the recording must apply these itself. */
const RECENT_KINDS = ['erasure.erase', 'repair.entity', 'repair.linked', 'resolve-messages', 'seal-session'];

const [revision, namedVersion] = process.argv.slice(2);
if (revision === undefined) await recordUnreleased();
else await recordVersion(git('rev-parse', `${revision}^{commit}`).toString().trim(), namedVersion);

function refuse(message: string): never {
  console.error(`record: ${message}`);
  process.exit(1);
}

async function recordUnreleased(): Promise<void> {
  const recorders = [
    { folder: getSemanticsRecording(), record: () => import('../semantics/record.js') },
    {
      folder: dirname(getRulesRecording(RULES_VERSION)),
      record: () => import('../semantics/rules/record.js'),
    },
  ];
  const unreleased = recorders.filter(({ folder }) => !isReleased(folder));
  if (unreleased.length === 0)
    refuse('the newest semantics and rules are released; add a version, or name the commit of a release');
  for (const { folder, record } of unreleased) {
    rmSync(folder, { recursive: true, force: true });
    await record();
  }
}

function isReleased(folder: string): boolean {
  return git('ls-tree', RELEASED.at(-1)!.commit, relative(ROOT, folder)).length > 0;
}

function readVersion(commit: string): string {
  const manifest = git('show', `${commit}:packages/decoraft/package.json`).toString();
  return (JSON.parse(manifest) as { version: string }).version;
}

function checkVersion(commit: string, version: string): void {
  if (!/^\d+\.\d+\.\d+(?:-[\w.]+)?$/.test(version))
    refuse(`the version must look like 1.2.0-rc.1, got ${version}`);
  if (existsSync(getRecording(version)) || RELEASED.some((released) => released.version === version))
    refuse(`${version} has a recording, which is never replaced; name a newer commit or version`);
  const twin = RELEASED.find((released) => released.commit === commit);
  if (twin) refuse(`${commit} is recorded as ${twin.version}; name the commit of a newer version`);
}

async function recordVersion(commit: string, version = readVersion(commit)): Promise<void> {
  checkVersion(commit, version);
  const recording = getRecording(version);

  const decoraft = await getBuild(commit);
  // The log keeps the stack of a fault, which would name folders of this computer.
  process.env['NODE_OPTIONS'] = '--stack-trace-limit=0';
  // So would a release, which names the files of the build by their paths from the project.
  const scratch = mkdtempSync(join(dirname(decoraft), 'record-'));
  const result = join(scratch, 'result');
  const deployment = await Deployment.create(result);
  try {
    const sources = join(result, 'project');
    copy(['*.ts'], APPLICATION, sources);
    const project = new Project(join(scratch, 'project'), { decoraft, sources });
    await writeAndCrash(project, deployment, result);
    const dump = ['--to', join(result, 'dump'), '--erasures', deployment.backup, '--app', 'dist/code.js'];
    await deployment.decoraft(project, 'dump', '--from', join(result, 'a'), '--reveal-secrets', ...dump);
    copy(['decoraft.lock.json', 'releases/**'], project.folder, sources);

    await assertEntries(join(result, 'a'));
    assertSnapshots(join(result, 'a'));
    // With its `.gitignore`, a data directory or a backup would keep itself out of the commit.
    const temporary = [
      '.gitignore',
      'compiled-code',
      'lock',
      'LOCK',
      'LOG',
      'scratch',
      'request.json',
      'result.json',
    ];
    cpSync(result, recording, { recursive: true, filter: (path) => !temporary.includes(basename(path)) });
  } finally {
    await deployment.kill();
    rmSync(scratch, { recursive: true });
  }
  writeJson(LIST_PATH, [...RELEASED, { version, commit, checksum: hashFolder(recording) }]);
  console.log(`Recorded ${recording}. Run \`npx vitest run test/compatibility\` before you commit it.`);
}

/** The round `early` precedes a migration and a split. The round `late` is only in the logs. */
async function writeAndCrash(project: Project, deployment: Deployment, result: string): Promise<void> {
  const path = project.path('bank.machine.ts');
  const third = readFileSync(path, 'utf8');
  const second = third.replace('FEE = 3', 'FEE = 2');
  const first = second
    .replace("@field({ was: 'credit' }) private balance", 'private credit')
    .replace('{ balance, holder', '{ credit: balance, holder')
    .replaceAll('this.balance', 'this.credit');
  const release = (source: string): Promise<void> => {
    writeFileSync(path, source);
    return project.releaseAndBuild();
  };

  await release(first);
  await deployment.start(project);
  // The migration will end all cursors of its index, and no earlier release exists yet.
  const early = await deployment.runStep(
    project,
    'write',
    { early: {} },
    { skipped: ['cursors', 'rollbacks'] },
  );
  await deployment.decoraft(project, 'machine', 'upgrades', 'hold');
  await deployment.nodes[0]!.kill('SIGTERM');

  await release(second);
  await release(third);
  await deployment.start(project);
  await deployment.decoraft(project, 'machine', 'upgrades', 'release');
  await until('the split has run', () => trySplit(project, deployment));
  const slow = ['administration', 'rollbacks', 'faults'] as const;
  const middle = await deployment.runStep(project, 'write', { middle: {} }, { only: slow });
  await deployment.runStep(project, 'read', early);
  // Slow entries cause a snapshot within ten seconds. It must not come after the last round.
  await sleep(11_000);
  const last = ['deadLetters', 'erasures', 'repairs'] as const;
  const { late } = await deployment.runStep(project, 'write', { late: {} }, { skipped: [...slow, ...last] });
  // On a busy host, that round is slow too. The entries of an operator must still follow the last snapshot.
  await sleep(11_000);
  const interventions = await deployment.runStep(project, 'write', { late: {} }, { only: last });
  const notes = { ...early, ...middle, late: { ...late, ...interventions['late'] } };
  const reads = await deployment.runStep(project, 'read', notes);
  writeJson(join(result, 'clients.json'), { notes, reads });
  // The backup must receive the last entries.
  await sleep(3_000);
  await deployment.kill();
}

/** Returns false if the group refuses, because it has yet to switch to the newest release. */
async function trySplit(project: Project, deployment: Deployment): Promise<boolean> {
  try {
    await deployment.decoraft(project, 'group', 'split', 'branches');
    return true;
  } catch (error) {
    if (String(error).includes('during an upgrade')) return false;
    throw error;
  }
}

/** The node decides when it takes a snapshot, so a recording may lack entries by chance. */
async function assertEntries(directory: string): Promise<void> {
  const all = await listEntryShapes(directory);
  const recent = await listEntryShapes(directory, { afterLastSnapshot: true });
  const missing = [
    ...LEADER_KINDS.filter((kind) => !all.has(kind)),
    ...RECENT_KINDS.filter((kind) => !recent.has(kind)),
  ];
  if (missing.length > 0)
    throw new Error(`the log lacks ${missing.join(', ')}; run the command again, on an idle host`);
}

/** The topics `sealedSessions` and `largeRows` cannot see whether their data has reached a snapshot. */
function assertSnapshots(directory: string): void {
  const expected = { '*.snapshot': 'sealed-sessions', 'rows/snapshot-*/*.blob': 'Contract 1 of early.' };
  for (const [pattern, text] of Object.entries(expected)) {
    const paths = globSync(pattern, { cwd: directory, absolute: true });
    if (!paths.some((path) => readFileSync(path).includes(text)))
      throw new Error(
        `no file ${pattern} of the recording contains '${text}'; check the topic that writes it`,
      );
  }
}

function copy(patterns: readonly string[], from: string, to: string): void {
  for (const path of globSync(patterns, { cwd: from })) cpSync(join(from, path), join(to, path));
}

function writeJson(path: string, value: unknown): void {
  writeFileSync(path, `${JSON.stringify(value, undefined, 2)}\n`);
}
