import { randomUUID } from 'node:crypto';
import type { ClusterMessage, ClusterResponse } from 'socket.io-adapter';

/**
 * A message between Socket.IO servers. Its body is JSON with attachments, like the packets that clients
 * receive, so that `toJSON`, class instances and `undefined` have the same effect on every server.
 */
export type Envelope = {
  /** Servers ignore other formats. */
  readonly format: number;
  readonly namespace: string;
  /** The ID of the sending adapter. */
  readonly from: string;
  /** Set in a response: the ID of the adapter that sent the request. */
  readonly to: string | undefined;
  readonly json: string;
  /** In `json`, the string `marker + index` stands for an attachment. Random, so clients cannot forge it. */
  readonly marker: string;
  readonly attachments: readonly Uint8Array[];
};

export const ENVELOPE_FORMAT = 1;

/** @throws The errors of `JSON.stringify`, for a bigint or a circular structure. */
export function encodeEnvelope(message: ClusterMessage | ClusterResponse, to?: string): Envelope {
  const attachments: Uint8Array[] = [];
  let marker = '';
  const detach = (value: unknown): unknown => {
    if (!isBinary(value)) return value;
    marker ||= randomUUID();
    return marker + (attachments.push(toBuffer(value)) - 1);
  };
  // Replaces binary values in their parent: `Buffer.toJSON` would first copy each byte into an array.
  const json = JSON.stringify(message, (_key, value: unknown) => {
    if (isBinary(value)) return detach(value);
    if (typeof value !== 'object' || value === null || !Object.values(value).some(isBinary)) return value;
    if (Array.isArray(value)) return value.map(detach);
    return Object.fromEntries(Object.entries(value).map(([key, child]) => [key, detach(child)]));
  });
  const { nsp: namespace, uid: from } = message;
  return { format: ENVELOPE_FORMAT, namespace, from, to, json, marker, attachments };
}

/** Returns the message, with a `Buffer` for each binary value. */
export function decodeEnvelope({ attachments, json, marker }: Envelope): ClusterMessage {
  const attach = (_key: string, value: unknown): unknown => {
    if (typeof value !== 'string' || !value.startsWith(marker)) return value;
    return toBuffer(attachments[Number(value.slice(marker.length))] as Uint8Array);
  };
  return JSON.parse(json, attachments.length > 0 ? attach : undefined) as ClusterMessage;
}

function isBinary(value: unknown): value is ArrayBuffer | ArrayBufferView {
  return value instanceof ArrayBuffer || ArrayBuffer.isView(value);
}

function toBuffer(binary: ArrayBuffer | ArrayBufferView): Buffer {
  if (binary instanceof ArrayBuffer) return Buffer.from(binary);
  return Buffer.from(binary.buffer, binary.byteOffset, binary.byteLength);
}
