import { DecoraftError } from './errors.js';

/** The formats of 1.0.0-rc.5. Every later version reads them, so these numbers never change. */
const OLDEST_FORMATS = {
  directory: 5,
  'snapshot file': 4,
  backup: 3,
  'node snapshot': 1,
  snapshot: 12,
  'log entry': 6,
  members: 2,
} as const;

type StoredKind = keyof typeof OLDEST_FORMATS;

/** The versions that wrote earlier formats. The builds between two candidates had further formats. */
const CANDIDATES: Readonly<Partial<Record<`${StoredKind} format ${number}`, string>>> = {
  'directory format 4': '1.0.0-rc.3 or earlier',
  'snapshot file format 3': '1.0.0-rc.3 or earlier',
  'backup format 2': '1.0.0-rc.3 or earlier',
  'snapshot format 9': '1.0.0-rc.4',
  'log entry format 5': '1.0.0-rc.4',
};

/**
 * Creates the error for stored data that this version cannot read. It is not `Corrupted`, because an operator
 * replaces a node with damaged data.
 */
export function unknownFormat(place: string, kind: StoredKind, format: number): DecoraftError {
  const name = `${kind} format ${format}` as const;
  const message =
    format < OLDEST_FORMATS[kind]
      ? `${place} was written by Decoraft ${CANDIDATES[name] ?? 'before 1.0.0-rc.5'} (${name}), and this version cannot read it. ` +
        'Keep the data, and run `decoraft dump --reveal-secrets` with the old version. Then run `decoraft import` ' +
        'with this version, on a cluster with new data directories and a new location for its backup. CHANGELOG.md has all steps'
      : `${place} was written by a newer version of Decoraft (${name}). Keep the data, and use that version`;
  return new DecoraftError('Unimplemented', message, { data: { unknownFormat: name } });
}
