import { type Clock, createRefusal } from '../../toolkit/base/index.js';
import type { FeaturePart } from '../../toolkit/server/index.js';

/** A hold ends by itself, because the operator's computer may fail. */
const MAX_HOLD_MS = 1_000;

/**
 * A repair only applies to an entity that has not changed since it was computed. For a busy entity, that
 * would never happen. So the operator can make the leader refuse new commands for a moment, which clients
 * then repeat. The hold covers the whole group, because the commands of any key may send messages to that
 * entity.
 */
export class CommandHold implements FeaturePart {
  readonly #clock: Clock;
  #untilMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  set(isHeld: boolean): void {
    this.#untilMs = isHeld ? this.#clock.monotonicMs() + MAX_HOLD_MS : undefined;
  }

  checkRequest(): void {
    if (this.#untilMs === undefined) return;
    if (this.#clock.monotonicMs() < this.#untilMs)
      throw createRefusal('Unavailable', 'an operator is repairing a busy entity; retry');
    this.#untilMs = undefined;
  }
}
