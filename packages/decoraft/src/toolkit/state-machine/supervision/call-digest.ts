/**
 * # The digest of calls
 *
 * One number that depends on all that the calls of the log have done so far: their outcomes, results, events,
 * messages, timers, rows, index entries and stored values. The leader logs its digest, and every later run of those
 * calls must reach the same: see `host/verification/`.
 *
 * It leaves out what may differ between correct replicas: the texts and data of errors, and all that a
 * call has done before it failed.
 */
import { ByteReader, ByteWriter, DecoraftError, getDetail } from '../../base/index.js';
import { Digest } from '../fields/digest.js';
import { ReadTrace } from '../fields/read-trace.js';
import type { Section } from '../sections/sections.js';

const NO_METHODS: readonly string[] = [];

export class CallDigest {
  /** The digest after the last applied entry. Replicated; 0 before the first call. */
  value = 0;
  /** The methods that the last applied entry has called, each once. */
  methods = NO_METHODS;
  /** The last entry at which this process has run a call; 0 if there is none. */
  lastCallIndex = 0;
  /** Hashes of the values that commands have read. If digests differ, they tell damage from non-deterministic code. */
  readonly reads = new ReadTrace();
  readonly section: Section = {
    name: 'digest',
    save: () => (this.value === 0 ? undefined : { head: new ByteWriter(4).u32(this.value).finish() }),
    decode: (data) => {
      const value = data ? new ByteReader(data.head).u32() : 0;
      return () => {
        this.value = value;
        this.reads.clear();
      };
    },
  };
  /** The digest in progress, to which the calls of the current entry add their effects. */
  readonly running = new Digest();
  #beforeCall = 0;

  beginEntry(): void {
    this.running.value = this.value | 0;
    this.methods = NO_METHODS;
  }

  endEntry(index: number): void {
    this.value = this.running.value >>> 0;
    if (this.methods.length > 0) this.lastCallIndex = index;
  }

  beginCall(method: string): void {
    if (!this.methods.includes(method)) this.methods = [...this.methods, method];
    this.#beforeCall = this.running.value;
  }

  discardCall(): void {
    this.reads.endCall();
    this.running.value = this.#beforeCall;
  }

  /** Replaces the effects of the current call by the codes of its error. */
  failCall(thrown: unknown): void {
    this.discardCall();
    const error = DecoraftError.from(thrown);
    const declaredCode = String(getDetail(error, 'code'));
    // Node.js changes the codes of its own errors between versions.
    this.running.addText(error.code).addText(declaredCode.startsWith('ERR_') ? 'undefined' : declaredCode);
  }
}
