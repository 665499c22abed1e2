import { listMembers } from '@decoraft/better-auth/teams';
import { cmd, StateMachine } from 'decoraft';

/** Records the size of the organisation whose ID is its key. */
export class Roster extends StateMachine {
  static readonly partitioned = true;

  private sizes: number[] = [];

  @cmd count(): number[] {
    this.sizes.push(listMembers(this.key, { limit: 10 }).items.length);
    return this.sizes;
  }
}
