import { type Cluster, connect } from 'decoraft/client';
import { until } from '../../support/node-process.js';
import { ChangeLog } from './checks/change-log.js';
import { JournalClient } from './processes/generated/journal.client.js';
import type { Witness } from './processes/journal.machine.js';
import { JOURNAL } from './processes/names.js';

const TIMEOUT_MS = 60_000;
/** Nodes may be down for long, so the session of the auditor needs a long timeout. */
const SESSION_TIMEOUT_MS = 600_000;

/** The only client without a proxy. It receives every change from the first on, and reads the final state. */
export class Auditor {
  readonly changeLog = new ChangeLog();
  readonly #cluster: Cluster;
  readonly #journal: JournalClient;
  readonly #keys: readonly string[];
  readonly #problems: string[] = [];

  private constructor(cluster: Cluster, keys: readonly string[]) {
    this.#cluster = cluster;
    this.#keys = keys;
    this.#journal = new JournalClient(cluster, JOURNAL, { timeoutMs: TIMEOUT_MS });
  }

  /** Resolves when the auditor has subscribed to all changes. */
  static async begin(addresses: readonly string[], keys: readonly string[]): Promise<Auditor> {
    const options = { connectTimeoutMs: TIMEOUT_MS, sessionTimeoutMs: SESSION_TIMEOUT_MS };
    const auditor = new Auditor(await connect(addresses, options), keys);
    await Promise.all(keys.map((key) => auditor.#listenTo(key)));
    return auditor;
  }

  /** Reason why the auditor may have missed changes. */
  get problems(): readonly string[] {
    return [...this.#problems, ...this.changeLog.gaps];
  }

  /** Number of changes of each key after all writes have ended, once the auditor has received all of them. */
  async versions(): Promise<Readonly<Record<string, number>>> {
    const journal = this.#journal;
    const versions = await Promise.all(
      this.#keys.map(async (key) => [key, (await journal.read(key)).version] as const),
    );
    await until(
      'the direct subscriber has received every change',
      () =>
        this.#problems.length > 0 || versions.every(([key, last]) => this.changeLog.of(key).length >= last),
      TIMEOUT_MS,
    );
    return Object.fromEntries(versions);
  }

  async witnesses(): Promise<readonly Witness[]> {
    return this.#journal.witnessed();
  }

  async close(): Promise<void> {
    await this.#cluster.close();
  }

  async #listenTo(key: string): Promise<void> {
    const stop = await this.#journal.onChanged(key, (change) => this.changeLog.record(change));
    const report = (reason: Error | undefined) =>
      reason && this.#problems.push(`the subscription without proxies has ended: ${reason.message}`);
    stop.onGap(report);
    void stop.ended.then(report);
  }
}
