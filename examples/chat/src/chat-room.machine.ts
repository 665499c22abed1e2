import { cmd, DecoraftError, event, qry, type SessionId, StateMachine, sub } from 'decoraft';

export interface Message {
  /** Numbers the messages of a room from 1. */
  readonly id: number;
  /** The ID in the sender's token. */
  readonly author: string;
  readonly text: string;
  /** Log time in milliseconds since 1970. */
  readonly time: number;
}

const MAX_NAME_LENGTH = 40;
const MAX_TEXT_LENGTH = 500;
/** Maximum number of messages in one page of the history. */
const MAX_PAGE = 100;
/** Maximum number of messages per room, because an entity should stay below 1 MB. */
const MAX_MESSAGES = 400;

/** One public room with its messages and the people who are present. Its key is the name of the room. */
export class ChatRoom extends StateMachine {
  /** Every signed-in user may read and join every room. */
  static override readonly roles = ['*'];
  static override readonly access = 'everybody';

  private readonly messages: Message[] = [];
  /** User IDs by client session. People leave when their session ends. */
  private readonly people = new Map<SessionId, string>();

  @sub onMessage = event<() => Message>();

  /** Notifies of the names of everyone in the room, whenever they change. */
  @sub onPresence = event<() => readonly string[]>();

  /** Joins the room under the caller's own ID. Returns the names of everyone present. */
  @cmd join(): readonly string[] {
    checkText('room', this.key, MAX_NAME_LENGTH);
    this.people.set(this.client(), this.context.principal.id);
    this.onPresence().notify(this.present());
    return this.present();
  }

  /** Returns whether the client was in the room. */
  @cmd leave(): boolean {
    return this.remove(this.client());
  }

  /** Sends a message. The client must have joined the room. Returns the message's ID. */
  @cmd say(text: string): number {
    checkText('text', text, MAX_TEXT_LENGTH);
    const author = this.people.get(this.client());
    if (author === undefined)
      throw new DecoraftError('CommandRejected', `join ${this.key} before you send messages`);
    const message = { id: (this.messages.at(-1)?.id ?? 0) + 1, author, text, time: this.context.time };
    this.messages.push(message);
    if (this.messages.length > MAX_MESSAGES) this.makeRoom();
    this.onMessage().notify(message);
    return message.id;
  }

  /** Returns the latest messages, or the latest ones before `before`, in ascending order. */
  @qry history(count: number, before?: number): readonly Message[] {
    const earlier = this.messages.filter(({ id }) => id < (before ?? Infinity));
    return earlier.slice(Math.max(0, earlier.length - Math.min(count, MAX_PAGE)));
  }

  @qry present(): readonly string[] {
    return [...new Set(this.people.values())].toSorted();
  }

  /** Called when a page was closed, or was disconnected for too long. */
  override sessionEnded(session: SessionId): void {
    this.remove(session);
  }

  /** Deletes the oldest message of the author with the most, so that a flood cannot erase the history. */
  private makeRoom(): void {
    const counts = new Map<string, number>();
    for (const { author } of this.messages) counts.set(author, (counts.get(author) ?? 0) + 1);
    const most = Math.max(...counts.values());
    const oldest = this.messages.findIndex(({ author }) => counts.get(author) === most);
    this.messages.splice(oldest, 1);
  }

  private remove(session: SessionId): boolean {
    const wasPresent = this.people.delete(session);
    if (wasPresent) this.onPresence().notify(this.present());
    if (this.people.size === 0 && this.messages.length === 0) this.destroy();
    return wasPresent;
  }

  /** Returns the session of the calling client. Every command of a client has one. */
  private client(): SessionId {
    const { session } = this.context;
    if (session === undefined)
      throw new DecoraftError('CommandRejected', 'this command requires a client session');
    return session;
  }
}

function checkText(what: string, text: string, maxLength: number): void {
  if (text.trim() !== '' && text.length <= maxLength) return;
  throw new DecoraftError(
    'CommandRejected',
    `${what} must have 1 to ${maxLength} characters, got ${text.length}`,
  );
}
