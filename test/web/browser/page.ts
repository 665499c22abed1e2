/**
 * Program for the browser: a client of the key-value example, controlled by
 * `test/web/browser.process.test.ts`.
 */
import { type Cluster, connect, DecoraftError } from 'decoraft/client';
import { KeyValueClient } from '../../../examples/key-value/src/generated/key-value.client.js';

/** Events received by the page, in order. */
const pushed: string[] = [];
let cluster: Cluster;
let users: KeyValueClient;

const page = {
  async connect(addresses: readonly string[], token?: string): Promise<void> {
    cluster = await connect(addresses, { token, connectTimeoutMs: 60_000 });
    users = new KeyValueClient(cluster, 'users').with({ timeoutMs: 30_000 });
    await users.onKeyInserted('news', (value) => pushed.push(value));
  },
  /** Sends each command after the previous one has completed. */
  async write(first: number, last: number): Promise<void> {
    for (let number = first; number <= last; number++) await users.set('news', String(number));
  },
  read: () => users.get('news'),
  pushed: () => pushed,
  close: () => cluster.close(),
  /** Error code of a failed connection attempt. */
  async refusal(address: string): Promise<string> {
    try {
      await connect([address], { connectTimeoutMs: 1_000 });
      return 'connected';
    } catch (error) {
      return DecoraftError.from(error).message;
    }
  },
};

Object.assign(globalThis, { page });
