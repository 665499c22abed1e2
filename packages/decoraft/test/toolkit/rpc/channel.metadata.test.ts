import { expect, it } from 'vitest';
import { decodeMetadata, encodeMetadata, MetadataCodec } from '../../../src/toolkit/rpc/channel.js';

it('encodes frozen metadata once, and other metadata at each call', () => {
  const codec = new MetadataCodec();
  const frozen = Object.freeze({ user: 'ada' });
  codec.encode(frozen);
  expect(codec.encode(frozen)).toBe(codec.encode(frozen));
  const changing = { user: 'bob' };
  codec.encode(changing);
  changing.user = 'eve';
  expect(decodeMetadata(codec.encode(changing)!)).toEqual({ user: 'eve' });
  expect(decodeMetadata(codec.encode(frozen)!)).toEqual(frozen);
});

it('shares decoded metadata only between equal bytes, and no call can change it', () => {
  const codec = new MetadataCodec();
  const received = encodeMetadata({ user: 'ada' })!;
  const first = codec.decode(received);
  expect(codec.decode(received.slice())).toBe(first);
  expect(Object.isFrozen(first)).toBe(true);
  // A transport may reuse its buffer.
  received.set(encodeMetadata({ user: 'eve' })!);
  expect(codec.decode(received)).toEqual({ user: 'eve' });
});
