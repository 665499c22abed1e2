import { getUser, isMember } from '@decoraft/better-auth';
import { type AccessRule, cmd, qry, StateMachine } from 'decoraft';

/** The key is the ID of an organisation. Its members read the handbook, and its owners write it. */
export class Handbook extends StateMachine {
  static override readonly access: AccessRule<Handbook> = ({ id }, key, _handbook, { method }) =>
    (method === 'read' && isMember(id, key)) || (method === 'write' && isMember(id, key, 'owner'));

  private text = '';
  private author = '';

  @cmd write(text: string): void {
    this.text = text;
    this.author = this.context.principal.id;
  }

  @qry read() {
    return { text: this.text, author: getUser(this.author)?.name };
  }
}
