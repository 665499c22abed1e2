import { hasCode } from '../toolkit/base/index.js';
import { type Cluster, MachineClient, type Unsubscribe } from '../toolkit/client/index.js';
import { MIN_MESSAGE_BYTES, REQUEST_HEADROOM_BYTES } from '../toolkit/protocol/index.js';
import { cmd, defineOperations, event, qry, StateMachine, sub } from '../toolkit/state-machine/index.js';
import type { SimulationOptions, WorkloadContext } from './options.js';
import { choose, integerBetween } from './scheduler.js';

const STRESS = 'simulation-stress';
/** A few rounds per run: until a large event is acknowledged, every state hash includes it. */
const STRESS_PROBABILITY = 0.01;
/** Payloads are up to this much below the limit. With its header, the request falls on either side of it. */
const EDGE_BYTES = 200;
/** More timers than one entry fires. */
const TIMER_COUNT = 600;
const POLL_MS = 100;

/** Produces large entries, large events and timers that are due together. */
class Stress extends StateMachine {
  static override readonly roles = ['*'];

  private pendingTimers = 0;

  @sub onPublished = event<(client: string) => Uint8Array>();

  @cmd measure(payload: Uint8Array): number {
    return payload.length;
  }

  @cmd publish(client: string, bytes: number): void {
    this.onPublished(client).notify(new Uint8Array(bytes));
  }

  @cmd startTimers(): void {
    for (let count = 0; count < TIMER_COUNT; count++) this.schedule(POLL_MS, 'expire');
    this.pendingTimers += TIMER_COUNT;
  }

  @cmd expire(): void {
    this.pendingTimers -= 1;
  }

  @qry countTimers(): number {
    return this.pendingTimers;
  }
}

defineOperations(
  Stress,
  `
machine Stress
sub onPublished(client: string): Uint8Array
cmd measure(payload: Uint8Array): number
cmd publish(client: string, bytes: number): void
cmd startTimers(): void
cmd expire(): void
qry countTimers(): number
`,
);

/**
 * Waits without time limits of its own: the simulator reports a client that never finishes as `NoProgress`.
 */
class StressClient extends MachineClient {
  constructor(cluster: Cluster) {
    super(cluster, STRESS);
  }

  /** Sends a command at the edge of a message limit. The leader must either commit or reject it. */
  async sendLargestCommand({ random }: WorkloadContext, maxMessageBytes: number): Promise<void> {
    const limit = choose(random, [1, 2]) * maxMessageBytes - REQUEST_HEADROOM_BYTES;
    const payload = new Uint8Array(limit - integerBetween(random, 0, EDGE_BYTES));
    try {
      await this.command('measure', [payload]);
    } catch (error) {
      if (!hasCode(error, 'InvalidArgument')) throw error;
    }
  }

  /**
   * Publishes an event that does not fit a message to this client. It must arrive, or the subscription must
   * report a gap.
   */
  async receiveLargeEvent({ name }: WorkloadContext, maxMessageBytes: number): Promise<void> {
    const arrival = Promise.withResolvers<void>();
    const stop = await (this.subscribe('onPublished', [name], () =>
      arrival.resolve(),
    ) as Promise<Unsubscribe>);
    stop.onGap(() => arrival.resolve());
    try {
      await this.command('publish', [name, maxMessageBytes + 1]);
      await Promise.race([arrival.promise, stop.ended]);
    } finally {
      await stop();
    }
  }

  /** Starts many timers that are due together. Each must fire exactly once. */
  async expireTogether({ sleep }: WorkloadContext): Promise<void> {
    await this.command('startTimers', []);
    while ((await this.query('countTimers', [])) !== 0) await sleep(POLL_MS);
  }
}

/** Implements the option `stress`: adds a machine, and rounds that use it, to the user's own. */
export function addStress(options: SimulationOptions): SimulationOptions {
  const { maxMessageBytes = MIN_MESSAGE_BYTES } = options.limits ?? {};
  return {
    ...options,
    limits: { ...options.limits, maxMessageBytes },
    machines: { ...options.machines, [STRESS]: () => new Stress() },
    workload: (context) => {
      if (context.random() >= STRESS_PROBABILITY) return options.workload(context);
      const client = new StressClient(context.client);
      return choose(context.random, [
        () => client.sendLargestCommand(context, maxMessageBytes),
        () => client.receiveLargeEvent(context, maxMessageBytes),
        () => client.expireTogether(context),
      ])();
    },
  };
}
