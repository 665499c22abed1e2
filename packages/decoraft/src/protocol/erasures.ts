/** Erasing the data of a user. `state-machine/features/erasure/` has the overview. */
import type { ByteReader, ByteWriter } from '../base/index.js';
import type { MachineId } from './ids.js';
import { readMany } from './read-many.js';

/** The most entities in one request, and so in one entry. */
export const MAX_ERASED_ENTITIES = 100;

/** An entity or a run, within one group and its parts. */
export interface EntityAddress {
  readonly machine: MachineId;
  readonly key: string;
}

export interface ErasureTargets {
  /** Lose their sessions and idempotency keys. Their entities must be in {@link entities}. */
  readonly principals: readonly string[];
  readonly entities: readonly EntityAddress[];
  /** Entities that stay, but no longer count any bytes for {@link principals}. */
  readonly shared: readonly EntityAddress[];
}

/** The proof of an erasure, which outlives it. It has no identifier in plain text. */
export interface ErasureRecord {
  /** Whole milliseconds since 1970. */
  readonly timeMs: number;
  /** One hash for each principal and entity. */
  readonly fingerprints: readonly string[];
}

/** Proposed by the leader of each part of a group. Safe to repeat. */
export interface EraseProposal extends ErasureTargets, ErasureRecord {
  readonly kind: 'erase';
  /** Whether the parents of erased runs stay, so that their steps must fail. */
  readonly keepsParents: boolean;
  /** Set if an earlier entry has called `beforeErasure()` for these keys. */
  readonly skipsCleanup?: boolean;
  /** After this time, sessions forget the replies that they hold now. */
  readonly replyGraceMs: number;
}

const KEEPS_PARENTS = 1;
const SKIPS_CLEANUP = 2;

export function writeErasure(writer: ByteWriter, erasure: EraseProposal): ByteWriter {
  const flags = (erasure.keepsParents ? KEEPS_PARENTS : 0) | (erasure.skipsCleanup ? SKIPS_CLEANUP : 0);
  writer.u53(erasure.timeMs).f64(erasure.replyGraceMs).u8(flags);
  for (const texts of [erasure.fingerprints, erasure.principals]) {
    writer.u32(texts.length);
    for (const text of texts) writer.text(text);
  }
  for (const addresses of [erasure.entities, erasure.shared]) {
    writer.u32(addresses.length);
    for (const { key, machine } of addresses) writer.u32(machine).text(key);
  }
  return writer;
}

export function readErasure(reader: ByteReader): EraseProposal {
  const readAddress = (): EntityAddress => ({ machine: reader.u32() as MachineId, key: reader.text() });
  const timeMs = reader.u53();
  const replyGraceMs = reader.f64();
  const flags = reader.u8();
  return {
    kind: 'erase',
    timeMs,
    replyGraceMs,
    keepsParents: (flags & KEEPS_PARENTS) !== 0,
    skipsCleanup: (flags & SKIPS_CLEANUP) !== 0,
    fingerprints: readMany(reader, () => reader.text()),
    principals: readMany(reader, () => reader.text()),
    entities: readMany(reader, readAddress),
    shared: readMany(reader, readAddress),
  };
}
