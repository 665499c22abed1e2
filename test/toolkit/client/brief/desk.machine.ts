import { cmd, event, qry, ref, StateMachine, sub } from 'decoraft';

/** Keeps its commands in the order in which they have run. */
export class Desk extends StateMachine {
  static override readonly roles = ['*'];
  static override readonly access = 'everybody';
  static readonly partitioned = true;

  private notes: string[] = [];
  private holder: number | undefined = undefined;

  @sub onNoted = event<() => string>();

  @cmd note(text: string): number {
    this.onNoted().notify(text);
    return this.notes.push(text);
  }

  @cmd echo(length: number): string {
    return 'x'.repeat(length);
  }

  @cmd hold(text: string): number {
    this.notes.push(text);
    return (this.holder = this.context.session!);
  }

  /** The generator does not see this read of the session. */
  @cmd holdInSecret(text: string, name: string): number {
    this.notes.push(text);
    try {
      this.holder = Reflect.get(this.context, name) as number;
    } catch {
      this.holder = 0;
    }
    return this.holder;
  }

  @cmd greet(room: string): void {
    this.notes.push('greeted');
    ref(Room, 'rooms', room).wave();
  }

  @qry read(): string[] {
    return this.notes;
  }
}

/** `wave` does not read the session, but the end of that session undoes it. */
export class Room extends StateMachine {
  static override readonly roles = ['*'];
  static override readonly access = 'everybody';
  static readonly partitioned = true;

  private waving: string[] = [];

  @cmd enter(): number {
    return this.context.session!;
  }

  @cmd wave(): void {
    this.waving.push(this.context.principal.id);
  }

  override sessionEnded(): void {
    this.waving = this.waving.filter((id) => id !== this.context.principal.id);
  }

  @qry list(): string[] {
    return this.waving;
  }
}
