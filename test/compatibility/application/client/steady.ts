/**
 * A client that keeps one session while its nodes restart. For each line of input, it checks that session, and
 * prints a line.
 */
import { Lock } from '@decoraft/collections/client';
import assert from 'node:assert/strict';
import { createInterface } from 'node:readline';
import { app, cluster, PATIENT, untilEqual } from './common.js';

const { ledger } = app;
const lock = await new Lock(cluster, 'locks', 'steady', PATIENT).acquire();
const announced: number[] = [];
await ledger.onTicket((ticket) => void announced.push(ticket));
const counts = ledger.live.countTickets()[Symbol.asyncIterator]();

for await (const line of createInterface({ input: process.stdin })) {
  const ticket = await ledger.drawTicket();
  const allTickets = Array.from({ length: ticket }, (_, at) => at + 1);
  await untilEqual(async () => announced, allTickets);
  let count = await counts.next();
  while (!count.done && count.value < ticket) count = await counts.next();
  assert.equal(count.value, ticket);
  assert.equal(lock.signal.aborted, false);
  console.log(line);
}
