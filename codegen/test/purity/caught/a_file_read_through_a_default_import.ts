// expect: impure-io at line 4 of a_file_read_through_a_default_import.helper.ts
import { cmd, StateMachine } from 'decoraft';
import { exists } from './a_file_read_through_a_default_import.helper.js';

export class Io3 extends StateMachine {
  private found = false;

  @cmd look(path: string): boolean {
    this.found = exists(path);
    return this.found;
  }
}
