import { expect, it, onTestFinished, vi } from 'vitest';
import { nodeDisk, RowDirectory } from '../../src/storage/index.js';
import { createDirectory } from '../rows/support.js';

it(
  'on a slow disk, the first write waits while another thread creates the database',
  { tags: 'slow' },
  async () => {
    const logger = { log: vi.fn<() => void>() };
    const directory = new RowDirectory({ disk: nodeDisk, directory: await createDirectory(), logger });
    directory.getFlushMs = () => 300;
    const database = (await directory.loadEngine())();
    onTestFinished(async () => {
      database.close();
      await directory.close();
    });
    const write = (): boolean => database.write([['key', Uint8Array.of(1)]]);
    expect(write()).toBe(false);
    while (!write()) await database.backOff();
    expect(database.get('key')).toEqual(Uint8Array.of(1));
    expect(logger.log).not.toHaveBeenCalled();
  },
);
