import { cmd, StateMachine } from 'decoraft';

/** The error of its timer quotes the text of a user. */
export class LateOrders extends StateMachine {
  @cmd({ roles: ['*'] }) order(product: string): void {
    this.schedule(0, 'ship', product);
  }

  @cmd({ internal: true }) ship(product: string): void {
    throw new Error(`unknown product ${product}`);
  }
}
