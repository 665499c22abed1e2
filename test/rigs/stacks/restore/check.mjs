import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { on, once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { ReplicatedMapClient } from '@decoraft/collections/client';
import { connect } from 'decoraft/client';
import { startNode } from 'decoraft/server';
import { WebSocket } from 'ws';
import { CounterClient } from '../../../../examples/counter/src/generated/counter.client.js';
import { ROOT } from '../../../../scripts/workspace.mjs';
import { freePeers, until } from '../../../support/node-process.js';
import { machines } from './app.js';

const BIN = join(ROOT, 'packages/decoraft/dist/entries/bin.js');
const APP = ['--app', join(import.meta.dirname, 'app.ts')];
const COMMANDS = 400_000;
const HEAP_MEBIBYTES = 96;

let counterTime;
const directory = mkdtempSync(join(tmpdir(), 'decoraft-restore-'));
const backup = pathToFileURL(join(directory, 'backup')).href;
after(() => rmSync(directory, { recursive: true }));
const run = (args) => promisify(execFile)(process.execPath, args, { cwd: ROOT });

void test('a history that is four times the heap is replayed, verified and restored', async (context) => {
  const peers = await freePeers(['a']);
  process.env.NODE_ENV = 'production';
  const node = await startNode({
    id: 'a',
    peers,
    dataDir: join(directory, 'a'),
    insecure: true,
    machines,
    backup: { to: backup },
  });
  delete process.env.NODE_ENV;
  const cluster = await connect(Object.values(peers));
  const [map, counter] = [new ReplicatedMapClient(cluster, 'map'), new CounterClient(cluster, 'counter')];
  for (let done = 0; done < COMMANDS; done += 100)
    await Promise.all(Array.from({ length: 100 }, (_, at) => map.set(`key-${at}`, `${done}`.padEnd(1_000))));
  counterTime = new Date(Date.now() - 1_000).toISOString();
  for (const amount of [1, 41]) await counter.add(amount);
  await cluster.close();
  await node.close();

  const place = ['--to', join(directory, 'restored'), '--id', 'r', '--address', peers.a];
  for (const [parent, command, ...args] of [
    ['history', 'replay', '--check'],
    ['backup', 'list', '--verify'],
    ['backup', 'restore', ...place],
  ]) {
    const startedMs = performance.now();
    const { stdout } = await run([
      `--max-old-space-size=${HEAP_MEBIBYTES}`,
      BIN,
      parent,
      command,
      backup,
      ...args,
      ...APP,
    ]);
    context.diagnostic(`${command}: ${Math.round(performance.now() - startedMs)} ms\n${stdout}`);
  }
});

void test('a debugger pauses before the chosen entry, and at a breakpoint in the TypeScript class', async (context) => {
  const { stdout } = await run([
    BIN,
    'history',
    'replay',
    backup,
    '--from',
    counterTime,
    '--grep',
    'add(41)',
    ...APP,
  ]);
  const args = [
    '--inspect-brk=127.0.0.1:0',
    BIN,
    'history',
    'replay',
    backup,
    '--show',
    stdout.split(' ')[0],
    ...APP,
  ];
  const child = spawn(process.execPath, args, { cwd: ROOT });
  context.after(() => child.kill('SIGKILL'));
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (data) => (output += data));
  await until('the inspector listens', () => /ws:\S+\n/.test(output));
  const socket = new WebSocket(/ws:\S+/.exec(output)[0]);
  await once(socket, 'open');
  const messages = on(socket, 'message');
  let id = 0;
  const send = (method, params) => socket.send(JSON.stringify({ id: ++id, method, params }));
  async function receive(isWanted) {
    for (;;) {
      const message = JSON.parse((await messages.next()).value[0]);
      if (isWanted(message)) return message;
    }
  }
  const call = async (method, params) => (
    send(method, params),
    (await receive((reply) => reply.id === id)).result
  );
  async function runUntilPaused(method) {
    send(method);
    return (await receive((message) => message.method === 'Debugger.paused')).params.callFrames[0];
  }
  await call('Debugger.enable');
  await runUntilPaused('Runtime.runIfWaitingForDebugger');
  const { callFrameId } = await runUntilPaused('Debugger.resume');
  const expression = `[...replay.replica.machines.registered()].find(({ name }) => name === 'counter').instance.add`;
  const { result: method } = await call('Debugger.evaluateOnCallFrame', { callFrameId, expression });
  await call('Debugger.setBreakpointOnFunctionCall', { objectId: method.objectId });
  const frame = await runUntilPaused('Debugger.resume');
  const seen = await call('Debugger.evaluateOnCallFrame', {
    callFrameId: frame.callFrameId,
    expression: '`${this.value} + ${amount}`',
  });
  assert.equal(seen.result.value, '1 + 41');
  const { scriptSource } = await call('Debugger.getScriptSource', { scriptId: frame.location.scriptId });
  assert.match(
    Buffer.from(/sourceMappingURL=.*base64,(.*)/.exec(scriptSource)[1], 'base64').toString(),
    /counter\.machine\.ts/,
  );
  socket.close();
  await once(child, 'close');
  assert.match(output, /- counter.value: 1\n\+ counter.value: 42\n/);
});
