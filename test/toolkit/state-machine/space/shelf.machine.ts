import { cmd, event, qry, StateMachine, sub, type TimerId } from 'decoraft';

/** Holds data in every kind of container. */
export class Shelf extends StateMachine {
  private texts = new Map<string, string>();
  private tags = new Set<string>();
  private lines: string[] = [];
  private notes: Record<string, { text: string }> = {};
  protected current: { text: string } | undefined;
  private lease: TimerId | undefined;
  private count = 0;

  @sub onChanged = event<() => number>();

  @cmd set(key: string, text?: string): void {
    if (text === undefined) this.texts.delete(key);
    else this.texts.set(key, text);
    this.onChanged().notify(++this.count);
  }

  @cmd clear(): void {
    this.texts.clear();
  }

  @cmd toggle(tag: string): void {
    if (!this.tags.delete(tag)) this.tags.add(tag);
  }

  @cmd append(line: string): void {
    this.lines.push(line);
  }

  @cmd shift(): void {
    this.lines.shift();
  }

  @cmd keep(prefix: string): void {
    this.lines = this.lines.filter((line) => line.startsWith(prefix));
  }

  @cmd double(): void {
    this.lines = [...this.lines, ...this.lines];
  }

  @cmd note(key: string, text?: string): void {
    if (text === undefined) delete this.notes[key];
    else (this.notes[key] ??= { text }).text = text;
  }

  @cmd appendLater(line: string): void {
    this.schedule(1_000, 'append', line);
  }

  @cmd stamp(): void {
    this.texts.set(`${this.context.random()}`.slice(0, 8), '');
  }

  @cmd renew(): void {
    if (this.lease) this.cancel(this.lease);
    this.lease = this.schedule(3_600_000, 'clear');
  }

  /** Replaces the record, and refers to one of its notes. */
  @cmd dropNote(key: string): void {
    this.notes = Object.fromEntries(Object.entries(this.notes).filter(([other]) => other !== key));
    [this.current] = Object.values(this.notes);
  }

  @cmd discard(): void {
    this.destroy();
  }

  @qry getCount(): number {
    return this.count;
  }
}
