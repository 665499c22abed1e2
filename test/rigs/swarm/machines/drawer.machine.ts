import { cmd, index, qry, ref, StateMachine, table } from 'decoraft';

export interface DrawerView {
  readonly label: string;
  readonly cents: number;
  /** The ID of each transfer, with its effect on this drawer. */
  readonly lines: readonly (readonly [number, number])[];
}

/** The key is a tenant, a slash, and a number. */
export class Drawer extends StateMachine {
  static readonly partitioned = true;
  private label = '';
  private cents = 0;
  private lines = table<number, number>();

  @index({ unique: true }) byLabel() {
    return { key: [this.key.split('/')[0]!, this.label || this.key] as const };
  }

  /** Also takes a label, so the whole transfer fails if another drawer has that one. */
  @cmd pay(id: number, to: string, label: string): void {
    this.label = label;
    this.book(id, -id);
    ref.asSystem(Drawer, 'drawers', to).book(id, id);
  }

  @cmd book(id: number, cents: number): void {
    this.cents += cents;
    this.lines.set(id, cents);
  }

  @qry read(): DrawerView {
    const lines = this.lines.range({ limit: 1_000 }).map(({ key, value }) => [key, value] as const);
    return { label: this.label || this.key, cents: this.cents, lines };
  }

  /** Joins all drawers of the tenant. */
  @qry readAll(): DrawerView[] {
    const { items } = ref
      .asSystem(Drawer, 'drawers')
      .byLabel({ prefix: [this.key.split('/')[0]!], limit: 10 });
    return items.map(({ entity }) => ref.asSystem(Drawer, 'drawers', entity).read());
  }
}
