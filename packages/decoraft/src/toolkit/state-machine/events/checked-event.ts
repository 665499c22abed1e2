/** Checks the event of a command, in the way of the active semantics. */
import { NO_BYTES } from '../../base/index.js';
import type { ValueCodec } from '../api/machine.js';
import type { Digest } from '../fields/digest.js';
import type { Semantics } from '../semantics/versions.js';
import { EncodedCopy, EventWalk } from './event-walk.js';

interface GivenEvent {
  readonly parameters: readonly unknown[];
  readonly value: unknown;
  /** Whether a subscriber, a sink or a listener in this process may receive it. */
  readonly isWanted: boolean;
}

/** Only a wanted event has its `parameters`, and can be encoded. */
export interface CheckedEvent {
  /** The size that quotas count. */
  readonly bytes: number;
  readonly parameters: readonly unknown[];
  addTo(digest: Digest): void;
  /** Returns the encoded value. */
  encode(): Uint8Array;
}

/** @throws DecoraftError `InvalidArgument` unless the event is data. A command without rollback checks nothing here. */
export function checkEvent(
  { canRollBack, semantics }: { readonly canRollBack: boolean; readonly semantics: Semantics },
  codec: ValueCodec,
  event: GivenEvent,
): CheckedEvent {
  if (canRollBack && semantics.events.areWalked) return new WalkedEvent(codec, event);
  const { parameters, value } = event;
  const encoded = canRollBack ? codec.encode(value) : undefined;
  const encodedParameters = encoded && parameters.length > 0 ? codec.encode(parameters) : NO_BYTES;
  return {
    bytes: encodedParameters.length + (encoded?.length ?? 0),
    parameters,
    addTo: (digest) => digest.addBytes(encodedParameters).addBytes(encoded ?? NO_BYTES),
    encode: () => encoded ?? codec.encode(value),
  };
}

class WalkedEvent implements CheckedEvent {
  readonly bytes: number;
  readonly parameters: readonly unknown[];
  readonly #codec: ValueCodec;
  readonly #value: unknown;
  readonly #hash: number;

  constructor(codec: ValueCodec, { isWanted, parameters, value }: GivenEvent) {
    const walk = new EventWalk(codec, isWanted);
    this.#codec = codec;
    this.#value = walk.add(value);
    const copy = parameters.length > 0 ? walk.add(parameters) : parameters;
    this.parameters = (copy instanceof EncodedCopy ? codec.decode(copy.bytes) : copy) as unknown[];
    this.#hash = walk.digest.value;
    this.bytes = walk.bytes;
  }

  addTo(digest: Digest): void {
    digest.addWord(this.#hash);
  }

  encode(): Uint8Array {
    return this.#value instanceof EncodedCopy ? this.#value.bytes : this.#codec.encode(this.#value);
  }
}
