import { constants, mkdtempSync, readdirSync, readFileSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type DiskFile, readAll, writeAllDurably } from '../../../src/toolkit/storage/disk.js';
import { nodeDisk } from '../../../src/toolkit/storage/node-disk.js';

let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'decoraft-node-disk-'));
});

afterEach(() => rmSync(directory, { recursive: true }));

/**
 * The flags of all descriptors that this process has open for the file, according to the operating system.
 */
function getFlags(path: string): readonly number[] {
  return readdirSync('/proc/self/fd')
    .filter((descriptor) => isDescriptorOf(descriptor, path))
    .map((descriptor) => {
      const [, flags = '0'] =
        /^flags:\s*(\d+)$/m.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, 'utf8')) ?? [];
      return Number.parseInt(flags, 8);
    });
}

function isDescriptorOf(descriptor: string, path: string): boolean {
  try {
    return readlinkSync(`/proc/self/fd/${descriptor}`) === path;
  } catch {
    return false;
  }
}

const getText = async (file: DiskFile): Promise<string> =>
  new TextDecoder().decode(await readAll(file, 0, await file.size()));

describe('a durable write', () => {
  it('writes to the open file, even if it was renamed', async () => {
    const [before, after] = [join(directory, 'before'), join(directory, 'after')];
    const file = await nodeDisk.open(before, 'create');
    await writeAllDurably(file, new TextEncoder().encode('first '), 0);
    await nodeDisk.rename(before, after);
    const other = await nodeDisk.open(before, 'create');
    await writeAllDurably(file, new TextEncoder().encode('second'), 6);
    await writeAllDurably(other, new TextEncoder().encode('other'), 0);
    expect(await getText(file)).toBe('first second');
    expect(await getText(other)).toBe('other');
    expect(readFileSync(after, 'utf8')).toBe('first second');
    await file.close();
    await other.close();
  });

  it.runIf(process.platform === 'linux')('uses O_DSYNC and leaves no descriptor open', async () => {
    const path = join(directory, 'file');
    const file = await nodeDisk.open(path, 'create');
    const isFlushing = (flags: number): boolean => (flags & constants.O_DSYNC) !== 0;
    expect(getFlags(path).some(isFlushing)).toBe(false);
    await writeAllDurably(file, new Uint8Array(10), 0);
    expect(getFlags(path).some(isFlushing)).toBe(true);
    await file.close();
    expect(getFlags(path)).toEqual([]);
  });
});
