import { cmd, qry, StateMachine } from 'decoraft';
import { createRoots, runCommand, runQuery, type Step } from './program.js';

export class Heap extends StateMachine {
  private roots = createRoots();

  @cmd change(steps: Step[]): string[] {
    return runCommand(this.roots, steps);
  }

  @qry inspect(steps: Step[]): string[] {
    return runQuery(this.roots, steps);
  }
}
