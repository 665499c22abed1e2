import { isNotReady } from 'decoraft/internal/protocol';
import { isExpected, type WorkloadContext } from 'decoraft/internal/testing';
import { check, type Part, type User, isAboveLimit } from './feature.js';

const FEATURES_PER_ROUND = 2.5;
const NEAR_DEADLINE_MS = 9_000;
const POLL_MS = 500;
/** A live query stays on a node that has lost its power until the keep-alive of the connection fails. */
const SETTLE_MS = 30_000;

/** The clients of a run. Each uses all its features, several at a time. */
export class Clients {
  readonly #parts: readonly Part[];
  readonly #users = new Map<string, readonly User[]>();
  /** The rounds in flight. A feature that waits must not hold up the others. */
  readonly #rounds = new Map<User, Promise<void>>();
  readonly #fail: (thrown: unknown) => void;
  #stopped = 0;
  #isAudited = false;

  constructor(parts: readonly Part[], fail: (thrown: unknown) => void) {
    this.#fail = fail;
    this.#parts = parts;
  }

  async round(context: WorkloadContext): Promise<void> {
    const users = this.#getUsers(context);
    for (const user of users) {
      if (this.#rounds.has(user) || context.random() * users.length >= FEATURES_PER_ROUND) continue;
      const round = excuse(() => user.round()).catch(this.#fail);
      this.#rounds.set(
        user,
        round.finally(() => this.#rounds.delete(user)),
      );
    }
    await Promise.race(users.map(async (user) => this.#rounds.get(user)));
  }

  /** The last client to stop runs the audit. Then each verifies its own observations. */
  async lastRound(context: WorkloadContext, audit: () => Promise<void>): Promise<void> {
    const users = this.#getUsers(context);
    for (const user of users) await this.#rounds.get(user);
    await Promise.all(users.map((user) => excuse(() => user.stop?.())));
    if (++this.#stopped === this.#users.size) {
      await audit();
      this.#isAudited = true;
    }
    while (!this.#isAudited) await context.sleep(POLL_MS / 10);
    for (const user of users) await eventually(context, () => user.verify?.());
    for (const user of users) await eventually(context, () => user.leave?.());
  }

  #getUsers(context: WorkloadContext): readonly User[] {
    const users = this.#users.get(context.name) ?? this.#parts.flatMap((part) => part.use?.(context) ?? []);
    this.#users.set(context.name, users);
    return users;
  }
}

/** Ignores the errors that faults may cause. */
export async function excuse(work: () => unknown): Promise<void> {
  const startMs = performance.now();
  try {
    await work();
  } catch (thrown) {
    // Faults may keep the parts of a split group on different releases until the deadline of a call.
    const hasTimedOut = performance.now() - startMs >= NEAR_DEADLINE_MS;
    check(!isNotReady(thrown) || hasTimedOut, 'indexes-stay-available', String(thrown));
    if (!isExpected(thrown) && !isAboveLimit(thrown)) throw thrown;
  }
}

/** Retries an assertion while timers, messages and sessions may still be pending. */
export async function eventually({ sleep }: WorkloadContext, assert: () => unknown): Promise<void> {
  for (const endMs = performance.now() + SETTLE_MS; ; await sleep(POLL_MS)) {
    try {
      return void (await assert());
    } catch (thrown) {
      if (performance.now() < endMs) continue;
      // The simulator would excuse this error.
      check(!isExpected(thrown), 'served-after-healing', String(thrown));
      throw thrown;
    }
  }
}
