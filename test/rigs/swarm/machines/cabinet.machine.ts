import { cmd, qry, StateMachine } from 'decoraft';
import { ATTEMPTS, createShelves, type Shelves } from '../../../toolkit/state-machine/read-only/attempts.js';

export class Cabinet extends StateMachine {
  private shelves = createShelves();
  private visits = 0;

  /** Makes the next snapshot store the shelves as this replica has them in memory. */
  @cmd visit(): void {
    this.visits += 1;
  }

  @qry attempt(name: string): void {
    ATTEMPTS.get(name)!(this.shelves);
  }

  @qry contents(): Shelves {
    return this.shelves;
  }
}
