import { cmd, event, qry, StateMachine, sub } from 'decoraft';
import { isSameData } from '../support/checks.js';
import type { Data } from '../support/data.js';

/** A value with its version. */
export interface VersionedValue {
  /** `undefined` if no value is set. */
  readonly value: Data | undefined;
  /** 0 before the first change. Each change has a higher version than all earlier ones, also across restores. */
  readonly version: number;
}

/**
 * One replicated value, such as settings, a pointer or a decision.
 *
 * Use it through `ValueClient`. The value may be as large as the arguments of a command (16 MiB less 64 KiB,
 * see `limits.maxMessageBytes` of the node).
 */
export class Value extends StateMachine {
  /** Every command checks its conditions before its first change. */
  protected static readonly $withoutRollback = true;
  static override readonly commandsThatAddData: readonly string[] = ['set', 'compareAndSet', 'setIfVersion'];

  private value: Data | undefined = undefined;
  private version = 0;

  /**
   * Notifies of the new value and version when the value is set or cleared, even if it is set to an equal
   * value.
   */
  @sub onChanged = event<() => VersionedValue>();

  /** @returns The value; `undefined` if none is set. */
  @qry get(): Data | undefined {
    return this.value;
  }

  /** @returns The value and its version, read atomically. */
  @qry getVersioned(): VersionedValue {
    return { value: this.value, version: this.version };
  }

  /** @returns The previous value; `undefined` if none was set. */
  @cmd set(value: Data): Data | undefined {
    return this.change(value);
  }

  /**
   * Removes the value. Does nothing if none is set.
   *
   * @returns The previous value; `undefined` if none was set.
   */
  @cmd clear(): Data | undefined {
    return this.value === undefined ? undefined : this.change(undefined);
  }

  /**
   * Sets the value if the current one equals `expected`, compared by structure.
   *
   * @param expected `undefined` to require that no value is set.
   * @returns Whether it was set.
   */
  @cmd compareAndSet(expected: Data | undefined, value: Data): boolean {
    if (!isSameData(this.value, expected)) return false;
    this.change(value);
    return true;
  }

  /**
   * Sets the value if its version is still `version`.
   *
   * @param version From `getVersioned`; 0 to require that it was never set.
   * @returns The new version; `undefined` if the value was not set.
   */
  @cmd setIfVersion(version: number, value: Data): number | undefined {
    if (this.version !== version) return undefined;
    this.change(value);
    return this.version;
  }

  private change(value: Data | undefined): Data | undefined {
    const previous = this.value;
    this.value = value;
    // A restore takes `version` back, but raises the index. So a version from before it matches no later value.
    this.version = Math.max(this.version + 1, this.context.index);
    this.onChanged().notify({ value, version: this.version });
    return previous;
  }
}
