/** Wraps the disk and delays each flush, so that capacity does not depend on the computer. */
import { setTimeout as pause } from 'node:timers/promises';
import { nodeDisk } from 'decoraft/internal/storage';

/** @param {number} flushMs */
export function slowDisk(flushMs) {
  return { ...nodeDisk, open: async (path, mode) => slowFile(await nodeDisk.open(path, mode), flushMs) };
}

function slowFile(file, flushMs) {
  return {
    size: () => file.size(),
    read: (target, position) => file.read(target, position),
    write: (bytes, position) => file.write(bytes, position),
    fdatasync: async () => {
      await file.fdatasync();
      await pause(flushMs);
    },
    close: () => file.close(),
  };
}
