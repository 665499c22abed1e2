import { cmd, qry, StateMachine } from 'decoraft';

export interface CartItem {
  readonly show: string;
  readonly seat: string;
  readonly cents: number;
  readonly expiresMs: number;
}

/** The seats that one user holds, in all shows. Its key is the ID of that user. */
export class Cart extends StateMachine {
  static readonly entities = 'carts';
  static override readonly access = 'owner';

  private items: readonly CartItem[] = [];

  @qry list(): readonly CartItem[] {
    return this.items;
  }

  @cmd({ internal: true }) add(item: CartItem): void {
    this.items = [...this.items, item];
  }

  /** A hold may end after its buyer was erased. That must not create her cart again. */
  @cmd({ internal: true, dropIfMissing: true }) remove(show: string, seat: string): void {
    this.items = this.items.filter((item) => item.show !== show || item.seat !== seat);
  }
}
