import { cmd, event, qry, StateMachine, sub, type TimerId } from 'decoraft';

export class Inbox extends StateMachine {
  private letters: string[] = [];
  private isOpen = true;
  private reminder: TimerId | undefined = undefined;

  @sub onReceived = event<() => { letter: string; at: Date }>();

  @cmd post(to: string, letter: string): void {
    this.send(Inbox, 'inboxes', to).receive(letter);
  }
  @cmd postLater(delayMs: number, to: string, letter: string): number {
    this.reminder = this.schedule(delayMs, 'post', to, letter);
    return this.reminder;
  }
  @cmd postAndLeave(to: string): void {
    this.post(to, 'farewell');
    this.destroy();
  }
  @cmd leaveLater(to: string): void {
    this.schedule(1, 'postAndLeave', to);
  }
  @cmd postToAll(letter: string): void {
    this.sendEach(Inbox, 'inboxes', {}).receive(letter);
  }
  @cmd setOpen(isOpen: boolean): void {
    this.isOpen = isOpen;
  }
  /** The letter `cancel` cancels the reminder. */
  @cmd receive(letter: string): number {
    if (!this.isOpen) throw new Error('closed');
    if (letter === 'cancel') this.cancel(this.reminder!);
    this.onReceived().notify({ letter, at: new Date(0) });
    return this.letters.push(`${letter} from ${this.context.principal.id}`);
  }
  @cmd takeToken(): number {
    return this.context.index;
  }
  @cmd getSession(): number {
    return this.context.session!;
  }
  @qry read(): string[] {
    return this.letters;
  }
}
