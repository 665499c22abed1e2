import type { Cluster } from 'decoraft/client';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import type { PathName } from './budgets.js';
import { createAppClient } from './generated/client.js';
import { EchoClient } from './generated/echo.client.js';

const VALUE = 'x'.repeat(256);
const BATCH_KEYS = Array.from({ length: 64 }, (_, index) => `key ${index}`);

export interface Path {
  /** The number of calls that `run` makes. */
  readonly size: number;
  /** How often one measurement awaits `run`. */
  readonly rounds: number;
  readonly run: () => Promise<unknown>;
}

export function createPaths(cluster: Cluster): Record<PathName, Path> {
  const users = new KeyValueClient(cluster, 'users');
  const account = createAppClient(cluster).accounts.get('ada');
  const service = new EchoClient(cluster, 'echo');
  const alone = (run: Path['run']): Path => ({ size: 1, rounds: 256, run });
  return {
    'lone command': alone(() => users.set('key', VALUE)),
    'command in a batch': {
      size: BATCH_KEYS.length,
      rounds: 16,
      run: () => Promise.all(BATCH_KEYS.map((key) => users.set(key, VALUE))),
    },
    query: alone(() => users.get('key')),
    transfer: alone(() => account.transfer('bob', 1)),
    service: alone(() => service.echo(VALUE)),
  };
}
