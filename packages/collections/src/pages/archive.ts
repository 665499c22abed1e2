/** A build as bytes: JSON that has each file by its path, compressed with gzip and encoded with Base64. */
import { DecoraftError } from 'decoraft/client';
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join, sep } from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import type { PageBuild, PageStamp } from './builds.js';

const STAMP_FILE = 'decoraft-page.json';
const CHUNK_BYTES = 256 << 10;
/** Each server holds all kept builds in its memory. */
const MAX_ARCHIVE_BYTES = 16 << 20;

export interface Archive {
  readonly build: PageBuild;
  readonly chunks: readonly Uint8Array[];
}

export interface PageFile {
  readonly bytes: Buffer;
  readonly gzipped: Buffer;
  readonly hash: string;
}

/** @throws DecoraftError `InvalidArgument` if the Vite plugin has not built the folder, or if it is too large. */
export function packFolder(folder: string): Archive {
  if (!existsSync(join(folder, STAMP_FILE)))
    throw new DecoraftError(
      'InvalidArgument',
      `${folder} has no ${STAMP_FILE}; build the page with the plugin of @decoraft/cli/vite`,
    );
  const stamp = JSON.parse(readFileSync(join(folder, STAMP_FILE), 'utf8')) as PageStamp;
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' }).toSorted();
  const files = paths
    .filter((path) => statSync(join(folder, path)).isFile())
    .map((path) => [
      `/${path.replaceAll(sep, '/')}`,
      gzipSync(readFileSync(join(folder, path))).toString('base64'),
    ]);
  const bytes = Buffer.from(JSON.stringify(files));
  if (bytes.length > MAX_ARCHIVE_BYTES)
    throw new DecoraftError(
      'InvalidArgument',
      `the page in ${folder} takes ${bytes.length} bytes, but may take ${MAX_ARCHIVE_BYTES}; serve its large files from a bucket`,
    );
  const chunks = Array.from({ length: Math.ceil(bytes.length / CHUNK_BYTES) }, (_, at) =>
    bytes.subarray(at * CHUNK_BYTES, (at + 1) * CHUNK_BYTES),
  );
  return { build: { ...stamp, id: toHash(bytes), chunkCount: chunks.length }, chunks };
}

/** Returns the files by their paths, which start with a slash. */
export function unpackFiles(chunks: readonly Uint8Array[]): ReadonlyMap<string, PageFile> {
  const entries = JSON.parse(Buffer.concat(chunks).toString()) as [path: string, encoded: string][];
  return new Map(
    entries.map(([path, encoded]) => {
      const gzipped = Buffer.from(encoded, 'base64');
      return [path, { bytes: gunzipSync(gzipped), gzipped, hash: toHash(gzipped) }];
    }),
  );
}

function toHash(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('base64url').slice(0, 22);
}
