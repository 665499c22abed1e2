/** Opens a log on file systems that each lack one operation, and prints the outcomes. */
import { durableStorage } from 'decoraft/parts';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

async function open() {
  const log = await durableStorage(process.argv[2], { segmentBytes: 4_096 }).open({ nodeId: 'a' });
  try {
    await log.loadRowEngine();
  } finally {
    await log.close();
  }
  return 'opens';
}

await open();
for (const [api, operation, code] of [
  [fs, 'fsync', 'EINVAL'],
  [fs, 'fdatasync', 'ENOSYS'],
  [fs, 'fdatasync', 'EIO'],
  [fs.promises, 'link', 'EPERM'],
  [fs.promises, 'link', 'ENOTSUP'],
]) {
  const original = api[operation];
  const error = Object.assign(new Error(code), { code });
  api[operation] = api === fs ? (_, onDone) => onDone(error) : () => Promise.reject(error);
  syncBuiltinESMExports();
  console.log(await open().catch(({ message }) => message));
  api[operation] = original;
}
