import { type AccessRule, cmd, qry, type SessionId, StateMachine, table } from 'decoraft';
import { MAX_MESSAGE_LENGTH, SHOWS } from './catalog.js';

/** The chat of one show. */
export class Lobby extends StateMachine {
  static readonly entities = 'lobbies';
  static override readonly access: AccessRule<Lobby> = (_caller, key, _lobby, { method }) =>
    SHOWS.has(key) && ['latest', 'online', 'say', 'join'].includes(method);

  private readonly messages = table<number, { author: string; text: string }>();
  private readonly visitors = new Map<SessionId, string>();

  @qry latest() {
    return this.messages.range({ reverse: true, limit: 50 });
  }

  @qry online(): string[] {
    return [...new Set(this.visitors.values())];
  }

  @cmd say(text: string): void {
    if (text.trim() === '' || text.length > MAX_MESSAGE_LENGTH)
      throw new Error(`A message must have 1 to ${MAX_MESSAGE_LENGTH} characters.`);
    this.messages.set(this.messages.size, { author: this.context.principal.id, text });
  }

  /** Lists the caller as online until its session ends. */
  @cmd join(): void {
    const { principal, session } = this.context;
    if (session !== undefined) this.visitors.set(session, principal.id);
  }

  override sessionEnded(session: SessionId): void {
    this.visitors.delete(session);
    if (this.visitors.size === 0 && this.messages.size === 0) this.destroy();
  }
}
