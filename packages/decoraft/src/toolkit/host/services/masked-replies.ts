/**
 * Keeps secrets out of the replies to the console and the command line, which call commands and queries like
 * any other client. This prevents accidents, and is not access control: the caller requests it.
 */
import { hasEncodedSecret, isSecret, maskEncodedSecrets, SECRET_MASK } from '../../base/index.js';
import { decodeResponse, encodeResponse, MASK_SECRETS, type Outcome } from '../../protocol/index.js';
import { type CallContext, decodeValue, encodeValue } from '../../rpc/index.js';
import { copyGraph } from '../../state-machine/index.js';
import { measure } from '../common/access.js';

type Response = Uint8Array | Promise<Uint8Array>;

/** Returns a batch of replies as the caller may receive it. */
export function maskResponse(call: CallContext, request: 'command' | 'query', response: Response): Response {
  if (call.metadata[MASK_SECRETS] === undefined) return response;
  return Promise.resolve(response).then((bytes) => {
    const batch = decodeResponse(bytes);
    const replies = measure(call, () =>
      batch.replies.map((reply) => ({ ...reply, outcome: maskOutcome(call, reply.outcome) })),
    );
    return encodeResponse({ ...batch, replies }, request, call.connection.maxResultBytes);
  });
}

/** Returns a result or an error as the caller may receive it. */
export function maskOutcome(call: CallContext, outcome: Outcome): Outcome {
  if (call.metadata[MASK_SECRETS] === undefined) return outcome;
  return outcome.kind === 'value'
    ? { ...outcome, value: maskValue(outcome.value) }
    : { ...outcome, data: maskValue(outcome.data) };
}

function maskValue(bytes: Uint8Array): Uint8Array {
  if (!hasEncodedSecret(bytes)) return bytes;
  // A page of an index has its values as bytes. They change their lengths, so the page must be encoded again.
  return encodeValue(copyGraph(decodeValue(bytes), maskLeaf));
}

function maskLeaf(leaf: unknown): unknown {
  return isSecret(leaf) ? SECRET_MASK : maskEncodedSecrets(leaf);
}
