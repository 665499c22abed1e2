import type { OnReadOpts, Socket } from 'node:net';

const SLAB_BYTES = 2 ** 19;

/**
 * Creates a socket that reads into a ring of buffers. Node allocates a buffer for each read otherwise, and the
 * major garbage collections for those cost more than all the rest of a download.
 *
 * @param ringBytes See `DialOptions.ringBytes`. Without it, the socket is an ordinary one.
 */
export function connectWithRing<Created extends Socket>(
  ringBytes: number | undefined,
  connect: (options: { readonly onread?: OnReadOpts }) => Created,
): Created {
  if (ringBytes === undefined) return connect({});
  const filled: Buffer[] = [];
  let slab: Buffer = Buffer.allocUnsafeSlow(SLAB_BYTES);
  let start = 0;
  let end = 0;
  // Once per turn, because TLS reads 16 KiB at a time, and `ws` copies a message that spans two chunks.
  const emit = (): void => {
    if (end > start && socket.readable) socket.emit('data', slab.subarray(start, end));
    start = end;
  };
  const callback = (bytes: number): boolean => {
    if (start === end) setImmediate(emit);
    end += bytes;
    if (end < SLAB_BYTES) return true;
    emit();
    slab =
      filled.push(slab) > ringBytes / SLAB_BYTES + 1 ? filled.shift()! : Buffer.allocUnsafeSlow(SLAB_BYTES);
    start = end = 0;
    return true;
  };
  const socket = connect({ onread: { buffer: () => slab.subarray(end), callback } });
  return socket;
}
