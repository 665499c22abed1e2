import { cmd, rpc, RpcService, StateMachine } from 'decoraft';
import { type Steps, Workflow, workflow } from 'decoraft/workflows';

export class Venue extends StateMachine {
  private held = 0;

  @cmd({ internal: true }) reserve(amount: number): number {
    this.held += amount;
    return 40 * amount;
  }

  @cmd({ internal: true }) sell(amount: number): void {
    this.held -= amount;
  }
}

export class Till extends RpcService {
  @rpc async charge(total: number): Promise<string> {
    return `${this.context.idempotencyKey}: ${total}`;
  }
}

/** The same steps as in `bench/durable/restate.mjs`. */
export class Booking extends Workflow {
  @workflow *run(amount: number): Steps<number> {
    const venue = this.call(Venue, 'venues', this.key.slice(-2));
    const total = yield* venue.reserve(amount);
    yield* this.service<Till>('till').charge(total);
    yield* venue.sell(amount);
    return total;
  }
}

export class Reminder extends Workflow {
  @workflow *run(dueMs: number): Steps<void> {
    yield* this.sleep(dueMs - this.context.time);
    yield* this.service<Till>('till').charge(1);
  }
}

export type Shape = 'in turn' | 'all' | 'children';

export class Bulk extends Workflow {
  @workflow *run(shape: Shape, count: number): Steps<void> {
    const venue = this.call(Venue, 'venues', 'main');
    const steps = Array.from({ length: count }, () =>
      shape === 'children' ? this.child(Bulk, 'bulks').run('all', 0) : venue.sell(1),
    );
    if (shape === 'in turn') for (const step of steps) yield* step;
    else yield* this.all(steps);
  }
}
