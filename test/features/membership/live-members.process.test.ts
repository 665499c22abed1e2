import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { freePeers } from '../../support/node-process.js';

const scenario = fileURLToPath(new URL('live-members/scenario.ts', import.meta.url));

it(
  'killing and restarting nodes causes leader changes, but takes no member offline',
  { tags: 'long' },
  async () => {
    const args = ['--import', 'tsx', scenario, JSON.stringify(await freePeers())];
    const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 170_000 });
    const lines = stdout.split('\n');
    const versions = lines.flatMap((line) => /^(\d+):/.exec(line)?.[1] ?? []).map(Number);
    expect(versions).toEqual(versions.map((_, at) => at + 1));
    // Other changes may occur in between, because heartbeats can be late on a busy machine.
    const expectedLines = [
      'member-joined cleo',
      'group-leader-changed storage to cleo',
      'member-joined bob',
      'member-joined ada',
      'the process of cleo is killed',
      'member-offline cleo',
      'group-leader-changed storage to ada',
      'the process of cleo is started again',
      'member-online cleo',
      'the node that leads is killed',
      'ada leaves',
      'group-member-left storage ada',
      'group-leader-changed storage to bob',
      'member-left ada',
      'bob, cleo are there',
    ];
    const positions = expectedLines.map((end) => lines.findLastIndex((line) => line.endsWith(end)));
    expect(positions).not.toContain(-1);
    expect(positions).toEqual(positions.toSorted((left, right) => left - right));
  },
);
