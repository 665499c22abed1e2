import { DecoraftError, getErrorMessageWithoutCode } from '../../base/index.js';

/**
 * The user or the cluster of a connection has changed. Pending calls have failed, the session has ended with its
 * locks and its loops over events, and live queries have dropped their values and start again. Callbacks and other
 * declarations return, except after `userChanged`.
 */
export interface Reset {
  /**
   * The errors of the interrupted calls have the same value in `data.reset`.
   *
   * - `loggedOut`: the client has no token that the nodes accept. Its status is `unauthenticated`.
   * - `loggedIn`: the user who was logged out has a token again.
   * - `userChanged`: the token belongs to another user than the previous token. With `allowVisitor`, also each
   *   login and logout.
   * - `clusterChanged`: the cluster was restored from a backup, or created again.
   */
  readonly reason: 'loggedOut' | 'loggedIn' | 'userChanged' | 'clusterChanged';
  /** Describes the change. Its code is `SessionExpired` for `clusterChanged`, and otherwise `Unauthenticated`. */
  readonly error: DecoraftError;
}

const MESSAGES: Readonly<Record<Reset['reason'], string>> = {
  loggedOut: 'this client is not logged in; log in, and call cluster.refreshToken()',
  loggedIn: 'the user has logged in again; repeat the call',
  userChanged: 'another user has logged in; do not repeat the calls of the former user',
  clusterChanged:
    'the cluster was restored from a backup or created again; read its state before you continue',
};

export function createReset(reason: Reset['reason'], cause?: DecoraftError): Reset {
  // Libraries repeat a call after `SessionExpired`, which they must not do in the name of another user.
  const code = reason === 'clusterChanged' ? 'SessionExpired' : 'Unauthenticated';
  const message = cause ? `${getErrorMessageWithoutCode(cause)}; ${MESSAGES[reason]}` : MESSAGES[reason];
  return { reason, error: new DecoraftError(code, message, { cause, data: { reset: reason } }) };
}
