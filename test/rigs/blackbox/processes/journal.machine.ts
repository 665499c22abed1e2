import { cmd, event, qry, StateMachine, sub } from 'decoraft';

/** Origin of a command: the client, and its sequence number for the command, from 1 in the order of issue. */
export interface Sender {
  client: string;
  number: number;
}

/** Value of a key and the command that set it. */
export interface Entry {
  /** Number of changes of the key. */
  version: number;
  /** Sum of a counter. */
  sum: number;
  /** Text; empty until it is set. */
  text: string;
}

/** A change, as published to subscribers. */
export interface Change extends Entry {
  key: string;
  client: string;
  number: number;
  /** Log index of the command. */
  index: number;
}

/** Result of a command. */
export interface Written extends Entry {
  /** False if a compare-and-set found another text and changed nothing. */
  isDone: boolean;
  index: number;
}

/** Result of a query. */
export interface Found extends Entry {
  /** Log index of the last command applied by this replica of the journal. */
  index: number;
}

/** Statistics about the commands of one client. */
export interface Witness {
  client: string;
  /** The highest number. */
  last: number;
  /** Lower numbers that never arrived. */
  skipped: number[];
  /** Numbers that were applied more than once. */
  twice: number[];
  /** Numbers that were applied after a higher one. */
  late: number[];
}

/**
 * State machine of the black-box test: texts, counters and events, and for every client a record of which
 * commands were applied, how often and in which order. Small enough that snapshots are cheap.
 */
export class Journal extends StateMachine {
  private readonly entries = new Map<string, Entry>();
  private readonly witnesses = new Map<string, Witness>();
  private lastIndex = 0;

  /** Publishes every change of a key. */
  @sub onChanged = event<(key: string) => Change>();

  @cmd increment(sender: Sender, key: string, amount: number): Written {
    this.note(sender);
    const { sum, text } = this.entry(key);
    return this.change(sender, key, sum + amount, text);
  }

  @cmd set(sender: Sender, key: string, text: string): Written {
    this.note(sender);
    return this.change(sender, key, this.entry(key).sum, text);
  }

  @cmd compareAndSet(sender: Sender, key: string, expected: string, text: string): Written {
    this.note(sender);
    const entry = this.entry(key);
    if (entry.text === expected) return this.change(sender, key, entry.sum, text);
    return { ...entry, isDone: false, index: this.lastIndex };
  }

  @qry read(key: string): Found {
    return { ...this.entry(key), index: this.lastIndex };
  }

  @qry witnessed(): Witness[] {
    return [...this.witnesses.values()];
  }

  private entry(key: string): Entry {
    return this.entries.get(key) ?? { version: 0, sum: 0, text: '' };
  }

  private change({ client, number }: Sender, key: string, sum: number, text: string): Written {
    const entry = { version: this.entry(key).version + 1, sum, text };
    const index = this.lastIndex;
    this.entries.set(key, entry);
    this.onChanged(key).notify({ ...entry, key, client, number, index });
    return { ...entry, isDone: true, index };
  }

  private note({ client, number }: Sender): void {
    this.lastIndex = this.context.index;
    const witness = this.witnesses.get(client) ?? { client, last: 0, skipped: [], twice: [], late: [] };
    this.witnesses.set(client, witness);
    if (number > witness.last) {
      for (let skipped = witness.last + 1; skipped < number; skipped++) witness.skipped.push(skipped);
      witness.last = number;
      return;
    }
    const place = witness.skipped.indexOf(number);
    if (place === -1) {
      witness.twice.push(number);
    } else {
      witness.skipped.splice(place, 1);
      witness.late.push(number);
    }
  }
}
