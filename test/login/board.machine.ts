import { isMember, listMembers } from '@decoraft/better-auth/teams';
import { type AccessRule, cmd, qry, StateMachine } from 'decoraft';

/** The key is the ID of an organisation. Its members post, and its owners clear the board. */
export class Board extends StateMachine {
  static readonly partitioned = true;
  static override readonly access: AccessRule<Board> = ({ id }, key, _board, { method }) =>
    method === 'clear' ? isMember(id, key, 'owner') : isMember(id, key);

  private posts = 0;

  @cmd post(): number {
    return ++this.posts;
  }

  @cmd clear(): void {
    this.posts = 0;
  }

  @qry({ consistency: 'linearizable' }) members(): string[] {
    const { items } = listMembers(this.key, { limit: 200 });
    return items.map(({ email, name, roles }) => `${name} <${email}> ${roles.join()}`);
  }
}
