import { createContext, Script } from 'node:vm';
import { StateMachine } from 'decoraft';
import { expect, it } from 'vitest';
import { encodeState } from '../../../../packages/decoraft/src/toolkit/state-machine/fields/encoder.js';
import { PendingFields } from '../../../../packages/decoraft/src/toolkit/state-machine/fields/machine-state.js';
import { UndoLog } from '../../../../packages/decoraft/src/toolkit/state-machine/fields/undo-log.js';
import { seeds } from '../../../support/seeds.js';

class Everything extends StateMachine {
  list = [{ count: 1 }, { count: 2 }, { count: 3 }];
  map = new Map([[1, { count: 1 }]]);
  set = new Set([1, 2]);
  record: Record<string, number> = { a: 1, b: 2 };

  changeForever(): never {
    for (let count = 0; ; count++) {
      this.list.push({ count });
      this.list.splice(1, 2, { count });
      this.list.unshift(this.list.pop()!, this.list.shift()!);
      this.map.set(count % 3, { count }).delete(count % 2);
      this.set.add(count % 5).delete(count % 4);
      delete this.record['a'];
      this.record['a'] = count;
    }
  }
}

it('the undo log restores the state wherever a timeout has ended the command', { tags: 'sampled' }, () => {
  const context = createContext();
  const script = new Script('instance.changeForever()');
  for (const _ of seeds(2_000)) {
    const instance = new Everything();
    const encode = () => encodeState(Object.values(instance), 'everything');
    const before = encode();
    const log = new UndoLog({
      name: 'everything',
      instance,
      pending: new PendingFields(),
    });
    context['instance'] = instance;
    log.open();
    expect(() => script.runInContext(context, { timeout: 1 })).toThrow('timed out');
    log.rollBack();
    expect(encode()).toEqual(before);
  }
});
