/**
 * Keeps sleeping runs of a workflow on one node with a heap of 256 MB, through a `kill -9`. Then all wake at the same
 * moment, and call a service: `npm run bench -- runs [RUNS] [SECONDS_UNTIL_THEN]`.
 */
import assert from 'node:assert/strict';
import { rounded } from '../support/rounded.js';
import { ReminderClient } from './generated/reminder.client.js';
import { callEach, Rig } from './rig.js';

const [count = 100_000, seconds = 120] = process.argv.slice(2).map(Number);

await using rig = await Rig.start(['--max-old-space-size=256'], ['a']);
const reminders = ReminderClient.entities(rig.cluster, 'reminders', { timeoutMs: 120_000 });
const [startMs, dueMs] = [Date.now(), Date.now() + 1_000 * seconds];

async function report(phase: string, sinceMs: number): Promise<void> {
  const { cpuMs, heapMB, residentMB } = (await rig.getStatuses())[0]!;
  console.log(
    phase,
    JSON.stringify(rounded({ seconds: (Date.now() - sinceMs) / 1_000, cpuMs, heapMB, residentMB })),
  );
}

await callEach(0, count, 256, (at) => reminders.get(`run-${at}`).start(dueMs));
await report('started', startMs);

const killedMs = Date.now();
await rig.nodes[0]!.kill();
rig.nodes[0]!.start();
await rig.waitFor(async () => (await reminders.get(`run-${count - 1}`).status()) !== undefined);
await report('restarted', killedMs);
assert.ok(Date.now() < dueMs, 'the runs have woken too early; pass more seconds');

await rig.waitFor(
  async () => (await reminders.byState({ prefix: ['running'], limit: 1 })).items.length === 0,
);
await report('ended', dueMs);
await callEach(0, count, 256, async (at) =>
  assert.equal((await reminders.get(`run-${at}`).status())?.state, 'completed'),
);
