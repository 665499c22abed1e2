import { DecoraftError } from '../../toolkit/base/index.js';
import type { Member } from '../membership/index.js';
import { getSlot, type HashRing } from './ring.js';

/** The code is that of a passing failure, so that a client locates the owner again, and a callback subscribes again. */
export function createNotOwnerError(reason: string): DecoraftError {
  const message = `this server is not the owner of the key, because ${reason}; call its present owner`;
  return new DecoraftError('Unavailable', message, { data: { isNotOwner: true } });
}

/** The signals of `ShardRing.whileOwned` for one member. The keys of a slot share one, which bounds their memory. */
export class OwnedSlots {
  readonly #member: Member;
  readonly #controllers = new Map<number, AbortController>();

  constructor(member: Member) {
    this.#member = member;
  }

  /** @throws DecoraftError `Unavailable` unless the member owns the key. */
  getSignal(key: string, ring: HashRing): AbortSignal {
    const { id, lease } = this.#member;
    const slot = getSlot(key);
    if (!lease.isValid) {
      // After a pause of the process, a call may run before the timer of the lease.
      this.endLease();
      throw createNotOwnerError(`the lease of ${id} has ended`);
    }
    const owner = ring.ownerOfSlot(slot);
    if (owner !== id) throw createNotOwnerError(`its ring names ${owner ?? 'no member'}`);
    return this.#controllers.getOrInsertComputed(slot, () => new AbortController()).signal;
  }

  /** Aborts the signals of the slots that have another owner in this ring. */
  follow(ring: HashRing): void {
    this.abort('the key has moved', (slot) => ring.ownerOfSlot(slot) !== this.#member.id);
  }

  endLease(): void {
    this.abort(`the lease of ${this.#member.id} has ended`);
  }

  abort(reason: string, isLost: (slot: number) => boolean = () => true): void {
    // All are removed first, because a listener may ask for a signal.
    const lost = [...this.#controllers].filter(([slot]) => isLost(slot));
    for (const [slot] of lost) this.#controllers.delete(slot);
    const error = createNotOwnerError(reason);
    for (const [, controller] of lost) controller.abort(error);
  }
}
