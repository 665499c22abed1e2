/** Milliseconds of a monotonic clock that all processes of this computer share. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint()) / 1e6;
}
