/** A node of `overload.ts`. Each operation blocks the node for the time in its first argument. */
import { cmd, qry, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { createFunctionService, entities, startNode } from 'decoraft/server';
import { setTimeout as pause } from 'node:timers/promises';
import { z } from 'zod';
import { Purchase } from '../../../bench/state/generated/operations.js';

process.env['NODE_ENV'] ??= 'production';
process.env['DECORAFT_INSECURE'] = 'true';
const [id = '', dataDir = '', peers = ''] = process.argv.slice(2);

const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(4));

/** Blocks the thread like a computation, but without a processor, as if each node had its own computer. */
function compute(workMs: number): number {
  Atomics.wait(NEVER_NOTIFIED, 0, 0, workMs);
  return workMs;
}

class Work extends StateMachine {
  private totalMs = 0;

  @cmd write(workMs: number): void {
    this.totalMs += compute(workMs);
  }

  @cmd({ input: z.number().transform(compute) }) check(workMs: number): void {
    this.totalMs += workMs;
  }

  /** @param salt Keeps live queries from sharing a result. */
  @qry read(workMs: number, salt: number): number {
    return compute(workMs) + salt;
  }
}

defineOperations(
  Work,
  `
machine Work
cmd write(workMs: number): void
cmd check(workMs: number): void
qry read(workMs: number, salt: number): number
`,
);

const node = await startNode({
  id,
  dataDir,
  peers: JSON.parse(peers) as Record<string, string>,
  http: true,
  machines: { work: new Work(), light: new Work(), purchases: entities(Purchase) },
  services: {
    work: createFunctionService({
      compute,
      computeAfterAwait: (workMs: number) => Promise.resolve(workMs).then(compute),
      computeAfterTimer: (workMs: number) => pause(5, workMs).then(compute),
    }),
    drill: createFunctionService({ term: (): number => node.raft.status?.term ?? 0 }),
  },
});
