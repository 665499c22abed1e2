import { cmd, index, qry, StateMachine } from 'decoraft';

/** Folders form a tree. Each has one entry in the index for each of its ranks. */
export class Folder extends StateMachine {
  static override readonly access = 'everybody';
  protected parent = '';
  protected ranks: number[] = [];
  private stamps: string[] = [];
  private isLocked = false;

  @index byParent() {
    return { keys: this.ranks.map((rank) => [this.parent, rank] as const) };
  }

  @cmd place(parent: string, ranks: number[]): void {
    this.parent = parent;
    this.ranks = ranks;
  }

  @cmd setLocked(isLocked: boolean): void {
    this.isLocked = isLocked;
  }

  @cmd stampChildren(text: string): void {
    this.stamps.push(text);
    this.sendEach(Folder, 'folders', { index: 'byParent', prefix: [this.key] }).stamp(text);
  }

  @cmd stampRange(range: unknown): void {
    this.sendEach(Folder, 'folders', range as { min: string }).stamp('x');
  }

  /** Also moves the folder forward in the index. */
  @cmd({ internal: true }) stamp(text: string): void {
    if (this.isLocked) throw new Error('locked');
    this.stamps.push(text);
    this.ranks = this.ranks.map((rank) => rank + 1_000);
  }

  @cmd copyAll(): void {
    this.sendEach(Folder, 'folders', {}).copy();
  }

  @cmd({ internal: true }) copy(): void {
    this.send(Folder, 'folders', `z${this.key}`).stamp('copy');
  }

  @cmd removeTree(): void {
    this.remove();
  }

  @cmd({ internal: true }) remove(): void {
    this.sendEach(Folder, 'folders', { index: 'byParent', prefix: [this.key] }).remove();
    this.destroy();
  }

  /** Never ends: each folder that it reaches sends another range. */
  @cmd({ internal: true }) multiply(): void {
    this.sendEach(Folder, 'folders', {}).multiply();
  }

  /** Returns `undefined` unless the folder was placed. */
  @qry read(): string[] | undefined {
    return this.parent === '' ? undefined : this.stamps;
  }
}
