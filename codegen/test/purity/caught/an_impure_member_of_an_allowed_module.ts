// expect: impure-environment at line 11
// expect: impure-environment at line 12
// expect: impure-timer at line 13
// expect: impure-code at line 14
import { cmd, StateMachine } from 'decoraft';
import crypto from 'node:crypto';
import util from 'node:util';

export class ImpureMembers extends StateMachine {
  @cmd run(name: 'createHash'): void {
    crypto.generatePrimeSync(8);
    crypto[name]('sha256');
    util.debounce(() => undefined, 1);
    util.getCallSites();
  }
}
