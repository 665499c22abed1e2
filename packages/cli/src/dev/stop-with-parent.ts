/**
 * Sends SIGTERM to this process when its parent has gone. `decoraft dev` preloads this module into its program and
 * the program's children. A parent that is killed cannot stop them, and they would keep their ports and directories.
 */
import { isMainThread } from 'node:worker_threads';

const CHECK_INTERVAL_MS = 500;

const parent = process.ppid;

// Worker threads preload this module too.
if (isMainThread) {
  const timer = setInterval(() => {
    if (isParentAlive()) return;
    clearInterval(timer);
    process.kill(process.pid, 'SIGTERM');
  }, CHECK_INTERVAL_MS).unref();
}

/** Unix gives an orphan a new parent. Windows does not, but there the signal 0 fails. */
function isParentAlive(): boolean {
  try {
    return process.ppid === parent && process.kill(parent, 0);
  } catch {
    return false;
  }
}
