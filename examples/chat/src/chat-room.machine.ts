import { cmd, DecoraftError, event, qry, type SessionId, StateMachine, sub } from 'decoraft';

export interface Message {
  /** Numbers the messages of a room from 1. */
  readonly id: number;
  readonly author: string;
  readonly text: string;
  /** Log time in milliseconds since 1970. */
  readonly time: number;
}

const MAX_NAME_LENGTH = 40;
const MAX_TEXT_LENGTH = 2_000;
/** Maximum number of messages in one page of the history. */
const MAX_PAGE = 100;
/** Maximum number of messages per room. Older ones are deleted, because an entity should stay below 1 MB. */
const MAX_MESSAGES = 400;

/** One chat room with its messages and the people who are present. Its key is the name of the room. */
export class ChatRoom extends StateMachine {
  /** With authentication, every user may call it. */
  static override readonly roles = ['*'];

  private readonly messages: Message[] = [];
  /** Names by client session. People leave when their session ends. */
  private readonly people = new Map<SessionId, string>();

  @sub onMessage = event<() => Message>();

  /** Notifies of the names of everyone in the room, whenever they change. */
  @sub onPresence = event<() => readonly string[]>();

  /** Joins the room, or changes the name there. Returns the names of everyone present. */
  @cmd join(name: string): readonly string[] {
    checkText('room', this.key, MAX_NAME_LENGTH);
    checkText('name', name, MAX_NAME_LENGTH);
    this.people.set(this.client(), name);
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
    if (this.messages.length > MAX_MESSAGES) this.messages.shift();
    this.onMessage().notify(message);
    return message.id;
  }

  /** Returns the latest messages, or the latest ones before `before`, in ascending order. */
  @qry history(count: number, before?: number): readonly Message[] {
    // IDs are consecutive.
    const end = before === undefined ? this.messages.length : before - (this.messages[0]?.id ?? 1);
    const first = end - Math.min(count, MAX_PAGE);
    return this.messages.slice(Math.max(0, first), Math.max(0, end));
  }

  @qry present(): readonly string[] {
    return [...this.people.values()].toSorted();
  }

  /** Called when a page was closed, or was disconnected for too long. */
  override sessionEnded(session: SessionId): void {
    this.remove(session);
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
