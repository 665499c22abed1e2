/**
 * # The way out of a realm
 *
 * While the code of a release runs, built-ins such as `Date.prototype.getHours` are those of its *realm*: see
 * `state-machine/realm/realm.ts`. Exchanging them costs more than a short call, so a node leaves them in place between
 * the calls of a batch. The application must never see them. So whatever may call the application or a feature during
 * a batch, such as a logger, first calls {@link leaveRealm}.
 */

let pendingExit: (() => void) | undefined;

/** Only for `realm.ts`. Sets the function that restores the built-ins of the process; `undefined` while a call runs. */
export function setRealmExit(exit: (() => void) | undefined): void {
  pendingExit = exit;
}

/** Restores the built-ins of the process, until the next call of a release. Does nothing within such a call. */
export function leaveRealm(): void {
  const exit = pendingExit;
  pendingExit = undefined;
  exit?.();
}
