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
/** Maximum number of messages per room. Older ones are deleted. */
const MAX_MESSAGES = 10_000;

/** Chat rooms with their messages and the people who are present. */
export class ChatRoom extends StateMachine {
  /** With authentication, every user may call it. */
  static override readonly roles = ['*'];

  private readonly messages = new Map<string, Message[]>();
  /** Names in each room by client session. People leave when their session ends. */
  private readonly people = new Map<string, Map<SessionId, string>>();

  @sub onMessage = event<(room: string) => Message>();

  /** Notifies of the names of everyone in the room, whenever they change. */
  @sub onPresence = event<(room: string) => readonly string[]>();

  /** Joins a room, or changes the name there. Returns the names of everyone present. */
  @cmd join(room: string, name: string): readonly string[] {
    checkText('room', room, MAX_NAME_LENGTH);
    checkText('name', name, MAX_NAME_LENGTH);
    const inRoom = this.people.get(room) ?? new Map<SessionId, string>();
    this.people.set(room, inRoom.set(this.client(), name));
    return this.notifyPresence(room);
  }

  /** Returns whether the client was in the room. */
  @cmd leave(room: string): boolean {
    return this.remove(room, this.client());
  }

  /** Sends a message to a room that the client has joined. Returns the message's ID. */
  @cmd say(room: string, text: string): number {
    checkText('text', text, MAX_TEXT_LENGTH);
    const author = this.people.get(room)?.get(this.client());
    if (author === undefined)
      throw new DecoraftError('CommandRejected', `join ${room} before you send messages`);
    const messages = this.messages.get(room) ?? [];
    const message = { id: (messages.at(-1)?.id ?? 0) + 1, author, text, time: this.context.time };
    messages.push(message);
    if (messages.length > MAX_MESSAGES) messages.shift();
    this.messages.set(room, messages);
    this.onMessage(room).notify(message);
    return message.id;
  }

  /** Returns the latest messages, or the latest ones before `before`, in ascending order. */
  @qry history(room: string, count: number, before?: number): readonly Message[] {
    const messages = this.messages.get(room) ?? [];
    // IDs are consecutive.
    const end = before === undefined ? messages.length : before - (messages[0]?.id ?? 1);
    const first = end - Math.min(count, MAX_PAGE);
    return messages.slice(Math.max(0, first), Math.max(0, end));
  }

  @qry present(room: string): readonly string[] {
    return [...(this.people.get(room)?.values() ?? [])].toSorted();
  }

  @qry rooms(): readonly string[] {
    return [...this.messages.keys()].toSorted();
  }

  /** Called when a page was closed, or was disconnected for too long. */
  override sessionEnded(session: SessionId): void {
    for (const room of this.people.keys()) this.remove(room, session);
  }

  private remove(room: string, session: SessionId): boolean {
    const inRoom = this.people.get(room);
    if (!inRoom?.delete(session)) return false;
    if (inRoom.size === 0) this.people.delete(room);
    this.notifyPresence(room);
    return true;
  }

  private notifyPresence(room: string): readonly string[] {
    const names = this.present(room);
    this.onPresence(room).notify(names);
    return names;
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
