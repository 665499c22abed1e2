import { cmd, index, ref, StateMachine, type TimerId } from 'decoraft';
import { AuthMember, type TeamMember } from './auth-member.machine.js';
import { AuthRecord } from './auth-record.machine.js';
import { findKey } from './constraints.js';
import { parseCopyKey, toRecordKey } from './keys.js';
import { getId, listRoles } from './records.js';

/** Messages are reliable, so a repetition only helps after an operator has discarded one. */
const FIRST_RETRY_MS = 30_000;
const MAX_RETRY_MS = 600_000;

/**
 * Exists from the transaction that changes a member until her copy has confirmed that change. It has the key of the
 * copy, and is its only sender, so the changes arrive in order.
 */
export class AuthChange extends StateMachine {
  static readonly entities = 'authChanges';
  static readonly partitioned = 'root';
  static override readonly roles = ['decoraft:backend'];
  protected static readonly $derivedBy = 'authStore';

  /** Whether the copy may grant a role that the member has lost. */
  private isRevocation = false;
  /** Identifies the latest message, unless the member has changed since. */
  private receipt: string | undefined = undefined;
  private timer: TimerId | undefined = undefined;

  @index byRevocation() {
    return { key: this.isRevocation };
  }

  /** A timer sends the copy, because it runs after the transaction, and no quota can delay its messages. */
  @cmd({ internal: true }) begin(isRevocation: boolean): void {
    this.isRevocation ||= isRevocation;
    this.receipt = undefined;
    this.sendAfter(0, FIRST_RETRY_MS);
  }

  /** Not internal, because `testAuth` calls it in place of the timer. */
  @cmd sendCopy(retryMs: number): void {
    this.receipt = this.context.randomUUID();
    this.send(AuthMember, this.key).replace(readMember(this.key), this.receipt);
    this.sendAfter(retryMs, Math.min(2 * retryMs, MAX_RETRY_MS));
  }

  @cmd({ internal: true }) confirm(receipt: string): void {
    if (receipt === this.receipt) this.destroy();
    // No change was pending, so an operator or an import has written or erased the copy.
    else if (this.timer === undefined) this.begin(true);
  }

  private sendAfter(delayMs: number, retryMs: number): void {
    if (this.timer !== undefined) this.cancel(this.timer);
    this.timer = this.scheduleReserved(delayMs, 'sendCopy', retryMs);
  }
}

function readMember(copyKey: string): TeamMember | undefined {
  const { organizationId, userId } = parseCopyKey(copyKey);
  const key = findKey('member', { organizationId, userId });
  if (key === undefined) return undefined;
  const member = ref.asSystem(AuthRecord, key).readWithoutSecrets();
  const user = ref.asSystem(AuthRecord, toRecordKey('user', userId)).readWithoutSecrets();
  return {
    id: getId(member),
    userId,
    name: String(user['name'] ?? ''),
    email: String(user['email'] ?? ''),
    roles: listRoles(member),
    createdAt: member['createdAt'] instanceof Date ? member['createdAt'] : new Date(0),
  };
}
