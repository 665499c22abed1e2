// expect: impure-proxy at line 12
// expect: impure-proxy at line 13
// expect: impure-proxy at line 14
import util, { inspect, types } from 'node:util';
import { isSet } from 'node:util/types';
import { cmd, StateMachine } from 'decoraft';

export class Proxy1 extends StateMachine {
  private readonly stock = new Map<string, number>();

  @cmd run(): string {
    if (types.isMap(this.stock)) return 'map';
    if (isSet(this.stock)) return 'set';
    return util.types.isDate(this.stock) ? 'date' : inspect(this.stock);
  }
}
