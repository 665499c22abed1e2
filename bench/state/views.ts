/**
 * `npm run bench -- views`: the CPU time of queries on a bare replica, with the encoding of their results. Compares
 * read-only views with real objects, which only a machine without rollback has. The two take turns, and the median counts.
 */
import { localProject } from 'decoraft/internal/project';
import { machineId, operationId } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { ActiveReplica } from '../../test/support/active-replica.js';
import { median } from '../support/quantiles.js';
import { QUERIES } from './board.machine.js';
import { BareBoard, Board } from './generated/operations.js';

const ROUNDS = 21;
const ROUND_MS = 50;

const replica = new ActiveReplica({ encode: encodeValue, decode: decodeValue }, { project: localProject });
replica.register('views', new Board());
replica.register('real', new BareBoard());

/** Returns the microseconds of one call. */
function measure(machine: string, query: string): number {
  const call = { machine: machineId(machine), operation: operationId('read'), args: encodeValue([query]) };
  const start = process.cpuUsage();
  let count = 0;
  for (const endMs = Date.now() + ROUND_MS; Date.now() < endMs; count++) {
    const outcome = replica.query(call);
    if (outcome.kind === 'error') throw new Error(outcome.message);
  }
  const { system, user } = process.cpuUsage(start);
  return (system + user) / count;
}

for (const query of Object.keys(QUERIES)) {
  const rounds = Array.from({ length: ROUNDS }, () => ({
    real: measure('real', query),
    views: measure('views', query),
  }));
  const format = (side: 'real' | 'views'): string => median(rounds.map((round) => round[side])).toFixed(1);
  console.log(`${query.padEnd(22)} real ${format('real')} µs, views ${format('views')} µs`);
}
