import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { freePeers } from '../support/node-process.js';

it('of two workers of node:cluster that start the same node, one fails with the remedy', async () => {
  const program = fileURLToPath(new URL('cluster-workers.mjs', import.meta.url));
  const { a: address = '' } = await freePeers(['a']);
  const { stdout } = await promisify(execFile)(process.execPath, [program, address]);
  expect(stdout.trim().split('\n').toSorted()).toEqual([
    expect.stringMatching(/^Unavailable: cannot listen .* call startNode in a process of its own/),
    'started',
  ]);
});
