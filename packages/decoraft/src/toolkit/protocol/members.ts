import { ByteReader, ByteWriter, DecoraftError, unknownFormat } from '../base/index.js';
import { readMany } from './read-many.js';

const MEMBERS_FORMAT = 2;

const GENERATION_MARK = '#';

/**
 * Returns the ID by which Raft identifies a member: `c` for the first node of that name, then `c#2`, `c#3`. A
 * node that returns with an empty disk has forgotten its votes and entries, so it must be another server for
 * Raft (checklist C45).
 */
export function toMemberId(name: string, generation = 1): string {
  return generation === 1 ? name : `${name}${GENERATION_MARK}${generation}`;
}

/** Returns a member's ID without its generation, as in the options of its node. */
export function getNodeName(memberId: string): string {
  const end = memberId.indexOf(GENERATION_MARK);
  return end < 0 ? memberId : memberId.slice(0, end);
}

/** See {@link toMemberId}. */
export function getGeneration(memberId: string): number {
  return Number(memberId.split(GENERATION_MARK)[1] ?? 1);
}

/** @throws DecoraftError `InvalidArgument` if the name could be confused with a generation of another one. */
export function checkNodeName(name: string): void {
  if (!name.includes(GENERATION_MARK)) return;
  throw new DecoraftError(
    'InvalidArgument',
    `the id of a node must not contain ${GENERATION_MARK}, got '${name}'`,
  );
}

/** A server of the group and the address where other servers and clients reach it. */
export interface MemberAddress {
  readonly id: string;
  /** `host:port` */
  readonly address: string;
}

/** A member as stored by the group. The Raft configuration stores whether it votes. */
export interface MemberRecord extends MemberAddress {
  /**
   * Identifies the disk that holds the member's log: a random number from the first start. 0 until the group
   * knows it. A server with the same ID but another disk is treated as another server (checklist C45).
   */
  readonly disk: number;
  /** Whether a learner becomes a voter as soon as it has caught up. */
  readonly promote: boolean;
  /** ID of the member that leaves when this one becomes a voter; empty for none. */
  readonly replaces: string;
  /** Set if the server has left the configuration, but may return with its disk. */
  readonly isDropped?: true;
}

/** Data of a Raft configuration entry, besides the voters: new or changed members. */
export interface MembershipUpdate {
  /** Only set in a cluster's first entry, and when a single survivor is turned into a new cluster. */
  readonly clusterId?: string;
  readonly members: readonly MemberRecord[];
}

/** All data about members in a snapshot. */
export interface MembershipSnapshot {
  readonly clusterId: string;
  readonly members: readonly MemberRecord[];
  /** IDs of removed members, with their generations. They are never reused. */
  readonly retired: readonly string[];
}

/** Creates the record of a new member. */
export function memberRecord({ address, id }: MemberAddress): MemberRecord {
  return { id, address, disk: 0, promote: false, replaces: '' };
}

/** Sorts members, so that equal lists have equal bytes on every node. */
export function encodeMembershipUpdate({ clusterId = '', members }: MembershipUpdate): Uint8Array {
  return writeMembers(new ByteWriter().u8(MEMBERS_FORMAT).text(clusterId), members).finish();
}

/** @throws DecoraftError `Unimplemented` for an unknown format. */
export function decodeMembershipUpdate(data: Uint8Array): MembershipUpdate {
  const reader = createReader(data);
  const clusterId = reader.text();
  const members = readMany(reader, () => readMember(reader));
  return clusterId === '' ? { members } : { clusterId, members };
}

export function encodeMembershipSnapshot({ clusterId, members, retired }: MembershipSnapshot): Uint8Array {
  const writer = writeMembers(new ByteWriter().u8(MEMBERS_FORMAT).text(clusterId), members);
  writer.u32(retired.length);
  for (const id of retired.toSorted()) writer.text(id);
  return writer.finish();
}

/** @throws DecoraftError `Unimplemented` for an unknown format. */
export function decodeMembershipSnapshot(data: Uint8Array): MembershipSnapshot {
  const reader = createReader(data);
  return {
    clusterId: reader.text(),
    members: readMany(reader, () => readMember(reader)),
    retired: readMany(reader, () => reader.text()),
  };
}

/** Encodes the request of a server to join as a learner. */
export function encodeMember(member: MemberRecord): Uint8Array {
  return writeMember(new ByteWriter(), member).finish();
}

/** @throws DecoraftError `InvalidArgument` for malformed bytes. */
export function decodeMember(bytes: Uint8Array): MemberRecord {
  const reader = new ByteReader(bytes);
  const member = readMember(reader);
  reader.end();
  return member;
}

function createReader(data: Uint8Array): ByteReader {
  const reader = new ByteReader(data);
  const format = reader.u8();
  if (format === MEMBERS_FORMAT) return reader;
  throw unknownFormat('the list of members', 'members', format);
}

function writeMembers(writer: ByteWriter, members: readonly MemberRecord[]): ByteWriter {
  writer.u32(members.length);
  for (const member of members.toSorted((left, right) => (left.id < right.id ? -1 : 1))) {
    writeMember(writer, member);
  }
  return writer;
}

const PROMOTE = 1;
const DROPPED = 2;

function writeMember(writer: ByteWriter, member: MemberRecord): ByteWriter {
  const { address, disk, id, isDropped, promote, replaces } = member;
  const flags = (promote ? PROMOTE : 0) | (isDropped ? DROPPED : 0);
  return writer.text(id).text(address).u32(disk).u8(flags).text(replaces);
}

function readMember(reader: ByteReader): MemberRecord {
  const server = { id: reader.text(), address: reader.text(), disk: reader.u32() };
  const flags = reader.u8();
  const member = { ...server, promote: (flags & PROMOTE) !== 0, replaces: reader.text() };
  return flags & DROPPED ? { ...member, isDropped: true } : member;
}
