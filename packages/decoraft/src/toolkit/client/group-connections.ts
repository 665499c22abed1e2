import { DecoraftError } from '../base/index.js';
import { checkGroupName } from '../protocol/index.js';

interface Closable {
  drain(options: { readonly timeoutMs: number }): Promise<void>;
  close(): Promise<void>;
}

/** Connections to other groups, by name. They share the sockets of the first connection and nothing else. */
export class GroupConnections<Connection extends Closable> {
  readonly #open: (group: string) => Connection;
  readonly #connections = new Map<string, Connection>();
  #isClosed = false;

  /** @param open Creates the connection to a group, and calls {@link remove} when that closes. */
  constructor(open: (group: string) => Connection) {
    this.#open = open;
  }

  /**
   * Returns the open connection to the group, or opens one.
   *
   * @throws DecoraftError `InvalidArgument` for an invalid group name, `Cancelled` after {@link close}.
   */
  to(group: string): Connection {
    checkGroupName(group);
    const existing = this.#connections.get(group);
    if (existing) return existing;
    if (this.#isClosed) throw new DecoraftError('Cancelled', 'the connection to the cluster is closed');
    const connection = this.#open(group);
    this.#connections.set(group, connection);
    return connection;
  }

  remove(group: string): void {
    this.#connections.delete(group);
  }

  async drain(timeoutMs: number): Promise<void> {
    await Promise.all([...this.#connections.values()].map((connection) => connection.drain({ timeoutMs })));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.#connections.values()].map((connection) => connection.close()));
  }
}
