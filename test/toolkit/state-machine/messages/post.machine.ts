import { cmd, qry, StateMachine, type TimerId } from 'decoraft';

/** Runs as the entities `boxes`, and as the single machines `desk` and `late`. */
export class Box extends StateMachine {
  protected notes: string[] = [];
  private count = 0;
  private isClosed = false;

  /** A text that starts with `!` also goes to the machine `late`. */
  @cmd note(text: string): void {
    if (this.isClosed) throw new Error('closed');
    this.notes.push(text.slice(0, 20));
    try {
      if (text.startsWith('!')) this.send(Box, 'late').note(text.slice(1));
    } catch {
      this.notes.push('caught');
    }
  }

  @cmd tell(key: string, ...texts: string[]): void {
    for (const text of texts) this.send(Box, 'boxes', key).note(text);
  }

  /** Sends itself a tree of messages, whose leaves count. */
  @cmd spread(depth: number, width: number, load = ''): void {
    if (depth === 0) this.count += 1;
    else for (let at = 0; at < width; at++) this.send(Box, 'boxes', this.key).spread(depth - 1, width, load);
  }

  @cmd noteLater(delayMs: number, text: string): TimerId {
    return this.schedule(delayMs, 'note', text);
  }

  /** Makes `desk` schedule a timer every second. */
  @cmd repeat(times: number): void {
    if (times > 1) this.schedule(1_000, 'repeat', times - 1);
    this.send(Box, 'desk').noteLater(10, `${times}`);
  }

  @cmd drop(timer: TimerId): boolean {
    return this.cancel(timer);
  }

  @cmd setClosed(isClosed: boolean): void {
    this.isClosed = isClosed;
  }

  @cmd remove(): void {
    this.destroy();
  }

  @qry({ consistency: 'linearizable' }) read(): readonly string[] {
    return this.notes;
  }

  @qry countLeaves(): number {
    return this.count;
  }
}

/** Passes all notes to the machine `late`. `new-box.ts` adds its migration. */
export class NewBox extends Box {
  @cmd override note(text: string): void {
    this.notes.push(text);
    this.send(Box, 'late').note(text);
  }
}
