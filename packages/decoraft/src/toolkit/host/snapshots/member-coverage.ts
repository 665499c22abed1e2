import type { SnapshotMetadata } from '../../raft/index.js';
import { getMemberIds } from '../common/members.js';

/**
 * Finds out whether a snapshot includes all current members. A server only installs a snapshot that includes it,
 * so a new member needs a new snapshot.
 */
export class MemberCoverage {
  #members: readonly string[] = [];
  /** The last snapshot that was found to include them all. Spares the comparison after every entry. */
  #complete: SnapshotMetadata | undefined;

  setMembers(members: readonly string[]): void {
    this.#members = members;
    this.#complete = undefined;
  }

  /** Returns false without a snapshot: a new member then receives the whole log. */
  lacksMember(snapshot: SnapshotMetadata | undefined): boolean {
    if (!snapshot || snapshot === this.#complete) return false;
    const included = getMemberIds(snapshot.configuration);
    if (this.#members.some((id) => !included.includes(id))) return true;
    this.#complete = snapshot;
    return false;
  }
}
