/** Follows the recipe for attachments, with SeaweedFS as the store. */
import { ClusterAdmin, createSecret, createToken } from 'decoraft/server';
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Eraser } from 'decoraft/features/erasure';
import { build } from 'rolldown';
import { freePeers, until } from '../../../support/node-process.js';
import { createReader } from '../reader.mjs';
import { startS3 } from '../s3/servers.mjs';

const MACHINE = 'src/attachment.machine.ts';
const DENIED = { code: 'PermissionDenied' };
const LIMIT_MS = 120_000;
const TEXT = '<script>alert(1)</script>';

const store = await startS3();
const reader = await createReader('docs/data/attachments.md');
// The store has set these variables.
for (const [name, value] of Object.entries(process.env))
  if (name.startsWith('AWS_')) reader.env[name] = value;
const { a: address } = await freePeers(['a']);
const secret = createSecret();
const clusters = [];
let node;
let page;

before(async () => {
  await reader.createProject('../attachments');
  await reader.follow('Set up', 'Keep a record of each file');
  // Shortens the hour and the eight days, and lowers the number of files.
  const shortened = reader.read(MACHINE).replace('3_600_000', '10_000').replace('8 * 86_400_000', '1_000');
  reader.save(MACHINE, shortened.replace('= 500', '= 3'));
  await reader.follow('Sign the URLs', 'Upload from the page');
  page = await importPage();
  startNode();
});

afterEach(signOutAll);
after(() => store.close());

void test('the recipe compiles', () => reader.run('npx tsc --noEmit'));

void test('members download a file, and strangers and former members get no URL', async () => {
  const [ada, bob, eve] = await Promise.all(['ada', 'bob', 'eve'].map(signIn));
  await ada.project.setMembers(['bob']);
  const id = await ada.upload();
  const response = await fetch(await bob.bucket.signDownload(id));
  assert.equal(await response.text(), TEXT);
  assert.equal(response.headers.get('content-type'), 'application/octet-stream');
  assert.equal(response.headers.get('content-disposition'), "attachment; filename*=UTF-8''caf%C3%A9.html");
  assert.equal((await fetch(response.url.split('?')[0])).status, 403);

  await assert.rejects(eve.upload('ada'), DENIED);
  await assert.rejects(eve.bucket.signDownload(id), DENIED);
  await assert.rejects(eve.bucket.signUpload('../probe'), DENIED);
  await assert.rejects(bob.bucket.signUpload(id), DENIED);
  await assert.rejects(bob.attachments.get(id).remove(), DENIED);
  await ada.project.setMembers([]);
  await assert.rejects(bob.bucket.signDownload(id), DENIED);
});

void test('a user can neither exceed the limits, nor fake or replace an upload', async () => {
  const { attachments, bucket, project, upload } = await signIn('mallory');
  await assert.rejects(project.attach('large', 10_000_001), /a file has 1 to/);
  const id = await project.attach('small', 4);
  const url = await bucket.signUpload(id);
  assert.equal(await put(url, 'larger'), 403);
  await assert.rejects(bucket.finishUpload(id));
  await assert.rejects(attachments.get(id).markUploaded(), DENIED);
  assert.equal(await put(url, 'good'), 200);
  await assert.rejects(bucket.signDownload(id), /has not finished/);
  await bucket.finishUpload(id);
  assert.equal(await put(url, 'evil'), 412);
  assert.equal(await put(url, 'evil', {}), 403);
  await Promise.all([upload(), upload()]);
  await assert.rejects(upload(), /too many files/);
});

void test('an abandoned upload is deleted, and a finished one stays', async () => {
  const { bucket, project, upload } = await signIn('alan');
  const finished = await upload();
  const abandoned = await project.attach('draft', 4);
  assert.equal(await put(await bucket.signUpload(abandoned), 'half'), 200);
  const list = async () => (await project.listFiles({ limit: 9 })).items.map(({ entity }) => entity);
  assert.deepEqual(await list(), [finished]);
  await untilDeleted(abandoned);
  assert.deepEqual(await list(), [finished]);
  assert.ok(await isStored(finished));
});

void test('a removed file is deleted, also if an old URL stores it again', async () => {
  const { attachments, bucket, upload } = await signIn('grace');
  const id = await upload();
  const url = await bucket.signUpload(id);
  await attachments.get(id).remove();
  await untilDeleted(id);
  assert.equal(await put(url, TEXT), 200);
  await untilDeleted(id);
});

void test('an erasure and a closed project delete their files, through an outage and kill -9', async () => {
  const [founder, member, other] = await Promise.all(['founder', 'member', 'other'].map(signIn));
  await founder.project.setMembers(['member']);
  const kept = await founder.upload();
  const erased = await member.upload('founder');
  const removedBeforeErasure = await member.upload('founder');
  const closed = await other.upload();

  store.proxy.setFault('down');
  await member.attachments.get(removedBeforeErasure).remove();
  await other.project.close();
  await signOutAll();
  const admin = new ClusterAdmin({ addresses: [address], secret });
  await new Eraser(admin, { principal: 'member' }).erase().finally(() => admin.close());
  await node.kill('SIGKILL');
  store.proxy.setFault('none');
  startNode();

  for (const id of [erased, removedBeforeErasure, closed]) await untilDeleted(id);
  assert.ok(await isStored(kept));
});

function startNode() {
  node = reader.start('npx tsx src/node.ts', {
    ATTACHMENTS_BUCKET: 'backups',
    DECORAFT_ID: 'a',
    DECORAFT_PEERS: `a=${address}`,
    DECORAFT_SECRET: secret,
  });
}

/** Compiles the code that a page would run. */
async function importPage() {
  const modules = ['decoraft/client', './generated/client.js', './upload.js'];
  reader.save('src/page.ts', modules.map((name) => `export * from '${name}';\n`).join(''));
  const file = join(reader.cwd, 'page.mjs');
  await build({ cwd: reader.cwd, input: 'src/page.ts', external: [/^decoraft/], output: { file } });
  return import(pathToFileURL(file).href);
}

async function signIn(id) {
  const token = await createToken({ secret, id });
  const cluster = await page
    .connect([address], { token, connectTimeoutMs: LIMIT_MS })
    .catch((error) => assert.fail(`${error.message}; the node has printed:\n${node.output}`));
  clusters.push(cluster);
  const { attachments, bucket, projects } = page.createAppClient(cluster);
  const upload = (project = id) =>
    page.upload(cluster, project, new File([TEXT], 'café.html', { type: 'text/html' }));
  return { attachments, bucket, project: projects.get(id), upload };
}

async function signOutAll() {
  await Promise.all(clusters.splice(0).map((cluster) => cluster.close()));
}

async function put(url, body, headers = { 'if-none-match': '*' }) {
  return (await fetch(url, { method: 'PUT', headers, body })).status;
}

async function isStored(id) {
  return (await store.request(`/attachments/${id}`, { method: 'HEAD' })).status !== 404;
}

function untilDeleted(id) {
  return until(`the object ${id} is deleted`, async () => !(await isStored(id)), LIMIT_MS);
}
