const POLL_INTERVAL_MS = 1_000;

/** Exits when the parent process is gone, so that a killed test leaves no processes. */
export function endWithParent(): void {
  const parent = process.ppid;
  const checkParent = (): void => {
    if (process.ppid !== parent) process.exit(1);
  };
  setInterval(checkParent, POLL_INTERVAL_MS).unref();
}
