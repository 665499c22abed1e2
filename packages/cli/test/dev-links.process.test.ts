import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { DevLinks } from '../src/dev/links.js';
import { Workspace } from './command.js';

test.skipIf(process.platform === 'win32')('the socket exists although TMPDIR is too long for one', () => {
  const name = 'x'.repeat(110);
  vi.stubEnv('TMPDIR', new Workspace({ [`${name}/file`]: '' }).path(name));
  onTestFinished(() => void vi.unstubAllEnvs());
  expect(existsSync(open().path)).toBe(true);
});

test('an offer fails if the node exits before it responds', async () => {
  const { links, path } = open();
  const node = connect(path).on('data', () => node.destroy());
  node.write('{"kind":"started","entry":"main.ts"}\n');
  await expect.poll(() => links.entries).toEqual(['main.ts']);
  await expect(links.offer({})).rejects.toThrow('has exited');
});

function open() {
  const links = new DevLinks();
  onTestFinished(() => links.close());
  return { links, path: links.preload.searchParams.get('socket')! };
}
