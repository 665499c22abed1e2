import { cmd, index, qry, StateMachine } from 'decoraft';

/** Folders form a tree. Each has one entry in the index for each of its ranks. */
export class Folder extends StateMachine {
  static override readonly access = 'everybody';
  private parent = '';
  private ranks: number[] = [];
  private stamps: string[] = [];

  @index byParent() {
    return { keys: this.ranks.map((rank) => [this.parent, rank] as const) };
  }

  @cmd place(parent: string, ranks: number[]): void {
    this.parent = parent;
    this.ranks = ranks;
  }

  @cmd stampChildren(text: string): void {
    this.stamps.push(text);
    this.sendEach(Folder, 'folders', { index: 'byParent', prefix: [this.key] }).stamp(text);
  }

  /** Also moves the folder forward in the index. */
  @cmd({ internal: true }) stamp(text: string): void {
    this.stamps.push(text);
    this.ranks = this.ranks.map((rank) => rank + 1_000);
  }

  @cmd removeTree(): void {
    this.remove();
  }

  @cmd({ internal: true }) remove(): void {
    this.sendEach(Folder, 'folders', { index: 'byParent', prefix: [this.key] }).remove();
    this.destroy();
  }

  /** Returns `undefined` unless the folder was placed. */
  @qry read(): string[] | undefined {
    return this.parent === '' ? undefined : this.stamps;
  }
}
