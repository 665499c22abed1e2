import { cmd, event, index, qry, ref, StateMachine, sub, table } from 'decoraft';

/** A name that is unique among all branches. Its key has no meaning. */
export class Licence extends StateMachine {
  static readonly partitioned = 'root';
  private name = '';
  private visits = table<number, string>();

  @sub onVisited = event<() => string>();

  @index({ unique: true, countPrefix: 0 }) byName() {
    return { key: this.name || this.key };
  }

  @cmd register(name: string): void {
    this.name = name;
  }

  @cmd({ internal: true }) visit(branch: string): void {
    this.visits.set(this.visits.size, branch);
    this.onVisited().notify(branch);
  }

  @qry read(): { name: string; visits: string[] } {
    return { name: this.name, visits: this.visits.range({ limit: 100 }).map(({ value }) => value) };
  }

  @qry findName(key: string): string {
    return ref(Licence, 'licences', key).read().name;
  }

  /** The generator cannot tell that this name belongs to a class with partitions. */
  @qry hasEntity(machine: string, key: string): boolean {
    return ref.exists(Licence, machine, key);
  }
}

export class Branch extends StateMachine {
  static readonly partitioned = true;

  @cmd visit(licence: string): void {
    this.send(Licence, 'licences', licence).visit(this.key);
  }

  @cmd visitAll(): void {
    this.sendEach(Licence, 'licences', {}).visit(this.key);
  }

  /** The generator cannot tell that this name belongs to a class of the root. */
  @qry hasEntity(machine: string, key: string): boolean {
    return ref.exists(Branch, machine, key);
  }
}
