/** The IDs of the users whose signals wait in a run. */
import { decodeState } from '../../fields/decoder.js';
import { encodeState } from '../../fields/encoder.js';
import type { RunRecord } from '../workflows/run.js';

export function listSenders(run: RunRecord | undefined): readonly string[] {
  return run?.queues.flatMap(({ signals }) => signals.flatMap(({ user }) => user ?? [])) ?? [];
}

/** Returns the state of a run without some IDs. Their signals stay, because the run may depend on them. */
export function removeSenders(state: Uint8Array, isRemoved: (user: string) => boolean): Uint8Array {
  const fields = decodeState(state) as { readonly $run?: RunRecord };
  if (!fields.$run || !listSenders(fields.$run).some(isRemoved)) return state;
  for (const { signals } of fields.$run.queues)
    for (const [at, { user, ...signal }] of signals.entries())
      if (user !== undefined && isRemoved(user)) signals[at] = signal;
  return encodeState(fields, 'a run');
}
