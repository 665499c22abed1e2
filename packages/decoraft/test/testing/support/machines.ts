import { stableHash } from '../../../src/toolkit/base/index.js';
import { type CallOptions, type Cluster, MachineClient } from '../../../src/toolkit/client/index.js';
import type { OperationId } from '../../../src/toolkit/protocol/index.js';
import { cmd, defineOperations, qry, StateMachine } from '../../../src/toolkit/state-machine/index.js';

const operationId = (name: string): OperationId => stableHash(name) as OperationId;
const NUMBER = { kind: 'number' } as const;

/** A correct counter. */
export class Counter extends StateMachine {
  private value = 0;

  @cmd add(amount: number): number {
    this.value += amount;
    return this.value;
  }

  @qry current(): number {
    return this.value;
  }
}

/** A counter that returns a wrong result. */
export class ForgetfulCounter extends StateMachine {
  private value = 0;

  @cmd add(amount: number): number {
    if (this.value !== 20) this.value += amount;
    return this.value;
  }

  @qry current(): number {
    return this.value;
  }
}

/** A counter that reads the clock in a command, so its replicas differ. */
export class ClockCounter extends StateMachine {
  private value = 0;
  private at = 0;

  @cmd add(amount: number): number {
    this.value += amount;
    this.at = Date.now();
    return this.value;
  }

  @qry current(): number {
    return this.value + this.at * 0;
  }
}

for (const machine of [Counter, ForgetfulCounter, ClockCounter]) {
  defineOperations(machine, {
    format: 1,
    machine: machine.name,
    operations: [
      {
        id: operationId('add'),
        name: 'add',
        kind: 'cmd',
        parameters: [{ name: 'amount', schema: NUMBER, optional: false }],
        result: NUMBER,
      },
      { id: operationId('current'), name: 'current', kind: 'qry', parameters: [], result: NUMBER },
    ],
    types: {},
  });
}

/** Like generated code. */
export class CounterClient extends MachineClient {
  static of(cluster: Cluster): CounterClient {
    return new CounterClient(cluster, 'counter');
  }

  add(amount: number): Promise<number> {
    return this.command('add', [amount]);
  }

  current(): Promise<number> {
    return this.query('current', [], 'linearizable');
  }

  /** Called like a method without a declared consistency. */
  currentAt(options: CallOptions): Promise<number> {
    return new CounterClient(this.cluster, this.machineName, options).query('current', []);
  }
}
