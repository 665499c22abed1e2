import type { Declarations, Link } from 'decoraft/internal/protocol';
import { defineOperations, getDefinition } from 'decoraft/internal/state-machine';

/** Adds to a release of `releases.ts` what the generator records for `ref`, for partitions and for indexes. */
export function addDeclarations(
  type: Parameters<typeof defineOperations>[0],
  declarations: Declarations,
): void {
  const { releases = [], table } = getDefinition(type);
  defineOperations(type, table, { code: { ...table.code!, declarations }, releases });
}

/** Describes a call from a command. */
export const linkTo = (receiver: string, method: string): Link => ({ isLogged: true, receiver, method });
