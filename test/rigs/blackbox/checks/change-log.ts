import type { Change } from '../processes/journal.machine.js';
import { commandName } from '../processes/calls.js';

/** All changes of every key in order, as received by the subscriber without a proxy. */
export class ChangeLog {
  readonly #changes = new Map<string, Change[]>();
  readonly #byCommand = new Map<string, Change>();
  readonly #gaps: string[] = [];

  record(change: Change): void {
    const { client, key, number, version } = change;
    const changes = this.#changes.getOrInsert(key, []);
    if (version !== changes.length + 1) {
      this.#gaps.push(`the direct subscriber of ${key} received version ${version} after ${changes.length}`);
    }
    changes[version - 1] = change;
    this.#byCommand.set(commandName(client, number), change);
  }

  /** Descriptions of missed, repeated or reordered changes. */
  get gaps(): readonly string[] {
    return this.#gaps;
  }

  /** Number of changes of all keys. */
  get count(): number {
    return this.#byCommand.size;
  }

  /** Changes of one key, oldest first. */
  of(key: string): readonly Change[] {
    return this.#changes.get(key) ?? [];
  }

  /** The change that a command made, if any. */
  by(client: string, number: number): Change | undefined {
    return this.#byCommand.get(commandName(client, number));
  }
}
