import { type CallOptions, type Cluster, MachineClient, type Unsubscribe } from 'decoraft/internal/client';
import { cmd, defineOperations, event, qry, StateMachine, sub } from 'decoraft/internal/state-machine';

const STORED_VALUE_LENGTH = 24;

/** Result of a command. Contains everything that must be equal on all replicas. */
export interface Effect {
  /** Number of commands that the machine has executed. */
  readonly version: number;
  readonly index: number;
  /** Value before the command; `null` if there was none. */
  readonly before: string | null;
}

export interface Seen {
  readonly version: number;
  readonly value: string | null;
}

/** `number` increases by one with every event. */
export interface PutEvent {
  readonly number: number;
  readonly index: number;
}

export interface KeyEvent {
  readonly key: string;
  readonly before: string | null;
  readonly value: string;
}

/**
 * A key-value store that records which client's command took effect, when, with which random number, and how
 * many events it published. Faults in lower layers change one of these fields.
 */
export class Ledger extends StateMachine {
  /** A rollback would hide a rejected command that runs twice. */
  static readonly $withoutRollback = true;

  private values: Record<string, string> = {};
  /** Command numbers of each client, in the order of execution. */
  private effects: Record<string, number[]> = {};
  private version = 0;
  private told = 0;
  chance = 0;
  private latestTime = 0;
  private timeWentBack = 0;

  @sub onPut = event<() => PutEvent>();
  @sub onKey = event<(key: string) => KeyEvent>();

  /** Publishes two events of `onPut` per command: both must arrive, or neither. */
  @cmd put(client: string, number: number, key: string, value: string): Effect {
    const before = this.values[key] ?? null;
    // Events contain a summary, because some commands are large enough to be sent separately.
    this.values[key] = value.slice(0, STORED_VALUE_LENGTH);
    this.note(client, number);
    for (let count = 0; count < 2; count++) {
      this.told += 1;
      this.onPut().notify({ number: this.told, index: this.context.index });
    }
    this.onKey(key).notify({ key, before, value: this.values[key] });
    return { version: this.version, index: this.context.index, before };
  }

  /** Always throws the same error. A rejection is a result, and changes the state, too. */
  @cmd refuse(client: string, number: number): never {
    this.note(client, number);
    throw new RangeError(`command ${number} of ${client} is refused`);
  }

  @qry get(key: string): Seen {
    return { version: this.version, value: this.values[key] ?? null };
  }

  @qry toldSoFar(): number {
    return this.told;
  }

  private note(client: string, number: number): void {
    this.version += 1;
    (this.effects[client] ??= []).push(number);
    this.chance = Math.floor(this.context.random() * 1_000_000);
    if (this.context.time < this.latestTime) this.timeWentBack += 1;
    this.latestTime = this.context.time;
  }
}

/** Private fields that the checks read. */
export interface LedgerState {
  readonly effects: Readonly<Record<string, readonly number[]>>;
  readonly timeWentBack: number;
  readonly told: number;
}

// This class runs from its source: a release refuses `$withoutRollback`, and `ledger.slow.test.ts` replaces `put`.
defineOperations(
  Ledger,
  `
machine Ledger
cmd put(client: string, number: number, key: string, value: string): unknown
cmd refuse(client: string, number: number): unknown
qry get(key: string): unknown
qry toldSoFar(): number
sub onPut(): unknown
sub onKey(key: string): unknown
`,
);

/** Almost identical to a generated client. */
export class LedgerClient extends MachineClient {
  constructor(cluster: Cluster, options: CallOptions) {
    super(cluster, 'ledger', options);
  }

  put(client: string, number: number, key: string, value: string): Promise<Effect> {
    return this.command('put', [client, number, key, value]);
  }

  refuse(client: string, number: number): Promise<never> {
    return this.command('refuse', [client, number]);
  }

  get(key: string, consistency: 'linearizable' | 'lease' | 'session'): Promise<Seen> {
    // The checker holds the default to `linearizable`.
    return this.query('get', [key], consistency === 'linearizable' ? undefined : consistency);
  }

  toldSoFar(): Promise<number> {
    return this.query('toldSoFar', [], 'linearizable');
  }

  onPut(listener: (event: PutEvent) => void): Promise<Unsubscribe> {
    return this.subscribe<PutEvent>('onPut', [], listener) as Promise<Unsubscribe>;
  }

  onKey(key: string, listener: (event: KeyEvent) => void): Promise<Unsubscribe> {
    return this.subscribe<KeyEvent>('onKey', [key], listener) as Promise<Unsubscribe>;
  }
}
