import { cmd, event, qry, StateMachine, sub } from 'decoraft';

/** A replicated map from strings to strings. */
export class KeyValue extends StateMachine {
  static readonly singleton = 'users';

  /** With authentication, a caller needs the secret or a token with this role. */
  static override readonly roles = ['decoraft:backend'];

  private entries = new Map<string, string>();

  /** Notifies of every `set`. */
  @sub onInserted = event<() => { key: string; value: string }>();

  /** Notifies of the new value when this key is set. */
  @sub onKeyInserted = event<(key: string) => string>();

  /** Sets the value of a key and returns the previous one. */
  @cmd set(key: string, value: string): string | undefined {
    const previous = this.entries.get(key);
    this.entries.set(key, value);
    this.onInserted().notify({ key, value });
    this.onKeyInserted(key).notify(value);
    return previous;
  }

  @qry get(key: string): string | undefined {
    return this.entries.get(key);
  }

  @qry size(): number {
    return this.entries.size;
  }
}
