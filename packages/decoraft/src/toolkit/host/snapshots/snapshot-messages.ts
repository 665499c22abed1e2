import { ByteReader, ByteWriter, DecoraftError } from '../../base/index.js';
import { readMany } from '../../protocol/index.js';
import type { InstallSnapshotRequest, SnapshotDescription } from '../../raft/index.js';
import {
  type AddressedMessage,
  decodeMessage,
  encodeMessage,
  finishWithChecksum,
  verifyChecksum,
} from '../peers/raft-messages.js';

/** Describes a snapshot that its sender keeps open for the receiver. */
export interface SnapshotOffer extends Pick<SnapshotDescription, 'checksum' | 'dataBytes' | 'files'> {
  /** A follower passes the message to its Raft core once it has the snapshot. */
  readonly header: AddressedMessage & { readonly message: InstallSnapshotRequest };
}

export function encodeSnapshotOffer({ checksum, dataBytes, files, header }: SnapshotOffer): Uint8Array {
  const writer = new ByteWriter().bytes(encodeMessage(header)).u53(dataBytes).u32(checksum).u32(files.length);
  for (const file of files) writer.text(file.name).u53(file.bytes).u32(file.checksum);
  return finishWithChecksum(writer);
}

/** @throws DecoraftError `InvalidArgument` if the bytes are damaged or not an offer. */
export function decodeSnapshotOffer(bytes: Uint8Array): SnapshotOffer {
  const reader = new ByteReader(verifyChecksum(bytes));
  const { message, ...sender } = decodeMessage(reader.bytes());
  if (message.kind !== 'install-snapshot-request')
    throw new DecoraftError('InvalidArgument', `expected an install-snapshot-request, got ${message.kind}`);
  return {
    header: { ...sender, message },
    dataBytes: reader.u53(),
    checksum: reader.u32(),
    files: readMany(reader, () => ({ name: reader.text(), bytes: reader.u53(), checksum: reader.u32() })),
  };
}

/** Identifies a member like its Raft messages do. */
export interface MemberIdentity {
  readonly cluster: number;
  readonly disk: number;
  readonly id: string;
}

/** The request of a member for the snapshot at `index`. */
export interface SnapshotRequest {
  readonly member: MemberIdentity;
  readonly index: number;
  /** The bytes of `StoredSnapshot.contents` that the member has. */
  readonly offset: number;
}

export function encodeSnapshotRequest({ index, member, offset }: SnapshotRequest): Uint8Array {
  const writer = new ByteWriter().u32(member.cluster).u32(member.disk).text(member.id);
  return finishWithChecksum(writer.u53(index).u53(offset));
}

/** @throws DecoraftError `InvalidArgument` if the bytes are damaged. */
export function decodeSnapshotRequest(bytes: Uint8Array): SnapshotRequest {
  const reader = new ByteReader(verifyChecksum(bytes));
  const member = { cluster: reader.u32(), disk: reader.u32(), id: reader.text() };
  return { member, index: reader.u53(), offset: reader.u53() };
}
