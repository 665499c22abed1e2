import { Queues } from '@decoraft/collections';
import { cmd, event, qry, type SessionId, StateMachine, sub, type TimerId } from 'decoraft';

/** Uses everything that an entity can have. */
export class Room extends StateMachine {
  static override readonly access = 'everybody';
  static override readonly roles = ['member'];

  private messages: string[] = [];
  private present = new Set<SessionId>();
  private reminder: TimerId | undefined;
  private letters = 0;

  @sub onPosted = event<() => string>();

  override sessionEnded(session: SessionId): void {
    if (this.present.delete(session)) this.post('left');
  }

  // decoraft-allow deferred-command-public: tests call it in both ways
  @cmd post(text: string): number {
    this.letters += text.length;
    this.onPosted().notify(text);
    const count = this.messages.push(text);
    if (text === 'forbidden') throw new Error('not in this room');
    return count;
  }

  @cmd enter(): void {
    if (this.context.session !== undefined) this.present.add(this.context.session);
  }

  @cmd remind(delayMs: number, text: string): void {
    this.reminder = this.schedule(delayMs, 'post', text);
  }

  @cmd forget(): boolean {
    return this.reminder !== undefined && this.cancel(this.reminder);
  }

  /** Posts to another room, and fails afterwards if `text` is `regret`. */
  @cmd tell(machine: string, other: string, text: string): void {
    this.send(Room, machine, other).post(`${this.key}: ${text}`);
    if (text === 'regret') throw new Error('never mind');
  }

  @cmd mail(text: string): void {
    this.send(Queues, 'queues').put('mail', { room: this.key, text });
  }

  @cmd close(): void {
    this.onPosted().notify('closed');
    this.destroy();
  }

  @qry list(): string[] {
    return this.messages;
  }

  @qry describe(): string {
    return `${this.key} has ${this.letters} letters`;
  }
}
