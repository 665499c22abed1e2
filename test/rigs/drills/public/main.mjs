/**
 * `npm run drill -- public [--seconds 60] [--rate 1000] [--visitors 2000]`: the production build of the React starter
 * runs on three nodes, with 50 honest users and 10 honest visitors. Meanwhile 20 accounts and the visitors make `--rate`
 * calls a second to all open routes and methods. No honest call may fail, and the disk must stay bounded.
 */
import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { quantile } from '../../../../bench/support/quantiles.js';
import { createReader } from '../../stacks/reader.mjs';
import { Caller, PAGE } from './caller.mjs';

const HONEST_USERS = 50;
const HONEST_VISITORS = 10;
const THINK_MS = 500;
const IDLE_SECONDS = 15;
const MAX_DISK_MIB = 512;

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '60' },
    rate: { type: 'string', default: '1000' },
    visitors: { type: 'string', default: '2000' },
  },
});
const guide = await createReader('docs/web/starter.md');
const deploy = await createReader('docs/operations/deploy.md', {
  ports: [2101, 2102, 2103, 3001, 3002, 3003],
});
const ports = [3001, 3002, 3003].map((port) => deploy.port(port));

void test('honest users and visitors keep working during an attack', async (context) => {
  const mailbox = await startMailbox(context);
  const servers = await startServers(mailbox.url);
  context.after(() => Promise.all(servers.map((server) => server.kill('SIGKILL'))));
  const users = Array.from({ length: HONEST_USERS }, (_, at) => new Caller(ports, 1, at));
  const visitors = Array.from({ length: HONEST_VISITORS }, (_, at) => new Caller(ports, 2, at));
  context.after(() => Promise.all([...users, ...visitors].map((caller) => caller.close())));
  for (const user of users) await user.join();
  for (const visitor of visitors) await visitor.connect();
  // This team publishes a full page of tasks, and changes it during the drill.
  const [{ email: victim, teamId: publicTeamId }] = users;
  await users[0].get('teams', publicTeamId).run('share', true);
  for (let at = 0; at < PAGE.limit; at++)
    await users[0].get('tasks', `${publicTeamId}/${at}`).run('create', `Task ${at}`);

  const measure = (ended) => measureHonestCalls({ ended, publicTeamId, users, visitors });
  await measure(pause(5_000));
  const idle = await measure(pause(IDLE_SECONDS * 1_000));
  const diskBefore = await measureDisk();

  const [script] = /\/assets\/[^"]+\.js/.exec(deploy.read('dist/public/index.html'));
  const sizes = {
    rate: Number(values.rate),
    seconds: Number(values.seconds),
    visitorCount: Number(values.visitors),
  };
  const options = JSON.stringify({ ...sizes, ports, publicTeamId, script, victim });
  const attacker = fork(new URL('attack.mjs', import.meta.url), [options]);
  context.after(() => attacker.kill());
  const receive = () =>
    Promise.race([
      once(attacker, 'message'),
      once(attacker, 'exit').then(() => assert.fail('the attacker has crashed')),
    ]);
  await receive();
  attacker.send('start');
  const attack = receive();
  const attacked = await measure(attack);
  const [{ cores, counts }] = await attack;
  const diskAfter = await measureDisk();

  console.table(
    Object.fromEntries(Object.entries(counts).toSorted(([one], [other]) => one.localeCompare(other))),
  );
  console.table({ idle: idle.summary, attacked: attacked.summary });
  console.log(
    `The attackers took ${cores.toFixed(2)} cores. The largest node has grown from ${diskBefore} to ${diskAfter} MiB.`,
  );
  console.log(
    `The servers have logged ${servers.map(({ output }) => output.split('\n').length).join(', ')} lines.`,
  );
  if (attacked.failures.length > 0) console.log(servers[0].output);
  assert.deepEqual([...idle.failures, ...attacked.failures].slice(0, 10), []);
  assert.ok(diskAfter < MAX_DISK_MIB, `a node has ${diskAfter} MiB`);
  // Each server may have let one request pass at the same moment.
  assert.ok(mailbox.count >= 1 && mailbox.count <= 5, `the victim has received ${mailbox.count} mails`);
});

async function startServers(smtpUrl) {
  const [create] = guide.blocks('Start a project');
  for (const line of create.code.trim().split('\n')) await guide.run(line);
  deploy.cwd = guide.cwd;
  await deploy.follow('1. Release and build');
  const [start] = deploy.blocks('3. Grow to three');
  // The callers have loopback addresses, and none of them is a proxy.
  const env = { TRUSTED_PROXIES: '192.0.2.1', SMTP_URL: smtpUrl, MAIL_FROM: 'tasks@example.org' };
  const servers = ['a', 'b', 'c'].map((id, at) =>
    deploy.start(start.code.replace(/ID=a PORT=\d+/, `ID=${id} PORT=${ports[at]}`), env),
  );
  for (const server of servers) await server.waitFor(/Page:/);
  return servers;
}

/** A mail server that accepts all commands of SMTP (RFC 5321), and counts the links in its mails. */
async function startMailbox(context) {
  const mailbox = { count: 0, url: '' };
  const server = createServer((socket) => {
    let isInBody = false;
    socket.write('220 ready\r\n');
    const lines = createInterface(socket);
    // The drill ends by killing the servers, which may reset their connections.
    lines.on('error', () => socket.destroy());
    lines.on('line', (line) => {
      if (line.includes('/reset#')) mailbox.count += 1;
      if (isInBody && line !== '.') return;
      isInBody = line === 'DATA';
      socket.write(isInBody ? '354 continue\r\n' : '250 ok\r\n');
    });
  }).listen(0, '127.0.0.1');
  context.after(() => server.close());
  await once(server, 'listening');
  mailbox.url = `smtp://127.0.0.1:${server.address().port}`;
  return mailbox;
}

/** Lets all honest callers work in a loop, until a promise has resolved. */
async function measureHonestCalls({ ended, publicTeamId, users, visitors }) {
  const latencies = { command: [], query: [], login: [], visitor: [] };
  const failures = [];
  const beginMs = performance.now();
  let hasEnded = false;

  async function record(kind, call) {
    const startMs = performance.now();
    await call().catch((error) =>
      failures.push(`${kind} at ${Math.round(startMs - beginMs)} ms: ${error.message}`),
    );
    latencies[kind].push(performance.now() - startMs);
    await pause(2 * THINK_MS * Math.random());
  }
  async function work(user) {
    const task = user.get('tasks', `${user.teamId}/${randomUUID()}`);
    await record('command', () => task.run('create', 'Honest work'));
    await record('query', () => user.get('teams', user.teamId).read('tasks', 'all', PAGE));
    await record('command', () => task.run('remove'));
    await record('login', () =>
      Math.random() < 0.5 ? user.send('/api/token', {}) : user.auth('get-session'),
    );
  }
  async function read(visitor) {
    await record('visitor', () => visitor.send('/'));
    await record('visitor', () => visitor.get('teams', publicTeamId).read('publicTasks', PAGE));
  }
  async function repeat(round) {
    for (;;) {
      if (hasEnded) return;
      await round();
    }
  }

  const loops = [
    ...users.map((user) => repeat(() => work(user))),
    ...visitors.map((each) => repeat(() => read(each))),
  ];
  await ended.finally(() => (hasEnded = true));
  await Promise.all(loops);
  const summary = { calls: Object.values(latencies).flat().length, failed: failures.length };
  for (const [kind, times] of Object.entries(latencies))
    summary[`${kind} p99 (ms)`] = Math.round(
      quantile(
        times.toSorted((one, other) => one - other),
        0.99,
      ),
    );
  return { failures, summary };
}

/** Returns the size of the largest data directory, in MiB. */
async function measureDisk() {
  const output = await deploy.run('du -sm data/production/*');
  return Math.max(
    ...output
      .trim()
      .split('\n')
      .map((line) => Number.parseInt(line)),
  );
}
