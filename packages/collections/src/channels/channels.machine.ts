import { cmd, event, StateMachine, sub } from 'decoraft';
import type { Data } from '../support/data.js';

/**
 * Passes messages to the current subscribers of a channel, in one order. It has no state: the group keeps a
 * message until the subscribers have acknowledged it.
 *
 * On the nodes: `machines: { sockets: new Channels() }`. In a Socket.IO server:
 * `io.adapter(createAdapter(cluster, 'sockets'))`.
 */
export class Channels extends StateMachine {
  /** Callers can read and forge every message, so the token of a user is not enough. */
  static override readonly roles: readonly string[] = ['decoraft:backend'];

  /** There is nothing to roll back. */
  protected static readonly $withoutRollback = true;

  /** Notifies of every message of this channel. */
  @sub onMessage = event<(channel: string) => Data>();

  /** Sends a message. Without a subscriber, it has no effect. */
  @cmd publish(channel: string, message: Data): void {
    this.onMessage(channel).notify(message);
  }
}
