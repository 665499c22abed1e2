import type { Mutation } from '../mutation.js';

/** The disk: C43, C44, C27. */
export const STORAGE: readonly Mutation[] = [
  {
    name: 'an append is acknowledged without a flush',
    test: 'packages/decoraft/test/storage/crash.test.ts',
    point: 'C43',
    theme: 'disks',
    file: 'packages/decoraft/src/storage/disk.ts',
    find: '  await writeAll(file, bytes, position);\n  await file.fdatasync();\n',
    replace: '  await writeAll(file, bytes, position);\n',
  },
  {
    name: 'a failed flush is ignored',
    test: 'packages/decoraft/test/storage/disk-failure.test.ts',
    point: 'C43',
    theme: 'disks',
    file: 'packages/decoraft/src/storage/disk.ts',
    find: '  await writeAll(file, bytes, position);\n  await file.fdatasync();\n',
    replace: '  await writeAll(file, bytes, position);\n  await file.fdatasync().catch(() => undefined);\n',
  },
  {
    name: 'a failed flush is retried',
    test: 'packages/decoraft/test/storage/disk-failure.test.ts',
    point: 'C43',
    theme: 'disks',
    file: 'packages/decoraft/src/storage/disk.ts',
    find: '  await writeAll(file, bytes, position);\n  await file.fdatasync();\n',
    replace:
      '  await writeAll(file, bytes, position);\n  await file.fdatasync().catch(() => file.fdatasync());\n',
  },
  {
    name: 'the checksum of a record is not verified',
    test: 'packages/decoraft/test/storage/recovery.test.ts',
    point: 'C44',
    theme: 'disks',
    file: 'packages/decoraft/src/storage/log/record.ts',
    find: '  return crc32(body, salt) === toHeaderView(bytes, at).getUint32(24, true) ? body : undefined;\n',
    replace: '  return body;\n',
  },
  {
    name: 'corruption in the middle of the log is treated as a torn tail',
    test: 'packages/decoraft/test/storage/recovery.test.ts',
    point: 'C44',
    theme: 'disks',
    file: 'packages/decoraft/src/storage/log/recovery.ts',
    find: '  if (hasLaterRecord(last, scanned.end, source.salt)) throw damagedRecord(last.path, scanned.end);\n',
    replace: '',
  },
  {
    name: 'the directory is not flushed after a new segment is renamed',
    test: 'packages/decoraft/test/storage/crash.test.ts',
    point: 'C44',
    theme: 'large',
    file: 'packages/decoraft/src/storage/log/segment.ts',
    find: '    await disk.rename(temporaryPath, path);\n    await disk.fsyncDirectory(directory);\n',
    replace: '    await disk.rename(temporaryPath, path);\n',
  },
  {
    name: 'a snapshot is used before it is durable',
    test: 'packages/decoraft/test/storage/snapshot-files.test.ts',
    point: 'C28',
    theme: 'snapshots',
    file: 'packages/decoraft/src/storage/snapshots/snapshot-file.ts',
    find: '    await this.#file.fdatasync();\n    return true;\n',
    replace: '    return true;\n',
  },
];
