import type { Fingerprint } from 'decoraft/internal/protocol';
import { defineOperations, getDefinition } from 'decoraft/internal/state-machine';

/** Adds to a release of `releases.ts` the parts that the generator writes for `ref` and for the options of indexes. */
export function addParts(type: Parameters<typeof defineOperations>[0], parts: Fingerprint): void {
  const { releases = [], table } = getDefinition(type);
  const code = { ...table.code!, fingerprint: { ...table.code!.fingerprint, ...parts } };
  defineOperations(type, table, { code, releases });
}
