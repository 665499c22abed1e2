/** Hashes that are equal for a request and its retry, and differ for other requests. */
import { createHash, type Hash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { type HttpRequest, type RawRequest, toBytes } from './exchange.js';

type Properties = Readonly<Record<string, unknown>>;

/** Returns the bytes of one binary value. */
type Content = () => AsyncIterable<unknown> | Iterable<unknown> | Promise<Iterable<unknown>>;

/** Deeper values are hashed as JSON, in their own key order. */
const MAX_DEPTH = 100;

export function hashJson(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('base64url');
}

/** Hashes the method, the URL, the parsed body and the uploads that a parser has attached to the request. */
export async function hashRequest(request: HttpRequest): Promise<string> {
  const { body, file, files } = request as HttpRequest & Properties;
  const contents: Content[] = [];
  const uploads = [file, files].flatMap(listUploads).map((upload) => {
    contents.push(() => readUpload(upload));
    const { fieldname, mimetype, name, originalname = name, size } = upload;
    return [fieldname, originalname, mimetype, size];
  });
  const digests = [hashJson([request.method, request.originalUrl, uploads, toCanonical(body, [], contents)])];
  for (const read of contents) {
    const hash = createHash('sha256');
    for await (const chunk of await read()) hash.update(toBytes(chunk, 'utf8'));
    digests.push(hash.digest('base64url'));
  }
  return hashJson(digests);
}

/** Finds the files of `multer` and `express-fileupload`: one, an array, or either of these by field name. */
function listUploads(value: unknown): readonly Properties[] {
  if (typeof value !== 'object' || value === null) return [];
  if (typeof (value as Properties)['mimetype'] === 'string') return [value as Properties];
  return Object.entries(value).flatMap(([fieldname, part]) =>
    listUploads(part).map((upload) => ({ ...upload, fieldname: upload['fieldname'] ?? fieldname })),
  );
}

/** Never called for a part of the body, in which the caller could name any path. */
function readUpload({ buffer, data, etag, path, tempFilePath }: Properties): ReturnType<Content> {
  const stored = path ?? tempFilePath;
  return typeof stored === 'string' && stored !== '' ? createReadStream(stored) : [buffer ?? data ?? etag];
}

/** Returns JSON data with sorted keys. Moves binary values to `contents`. */
function toCanonical(value: unknown, ancestors: readonly object[], contents: Content[]): unknown {
  if (typeof value === 'bigint') return { bigint: `${value}` };
  if (typeof value !== 'object' || value === null || ancestors.length > MAX_DEPTH) return value;
  // Each part of `@fastify/multipart` refers to the whole body.
  if (ancestors.includes(value)) return null;
  if (value instanceof Uint8Array) return { content: contents.push(() => [value]) };
  if (value instanceof Blob) return { content: contents.push(() => value.stream()) };
  const { filename, mimetype, toBuffer, toJSON } = value as Properties;
  if (typeof toBuffer === 'function') {
    return { filename, mimetype, content: contents.push(async () => [await toBuffer.call(value)]) };
  }
  if (typeof toJSON === 'function') return { json: value };
  const path = [...ancestors, value];
  if (Symbol.iterator in value) {
    return Array.from(value as Iterable<unknown>, (element) => toCanonical(element, path, contents));
  }
  const keys = Object.keys(value).toSorted();
  return { entries: keys.map((key) => [key, toCanonical((value as Properties)[key], path, contents)]) };
}

/** Hashes a body that no parser has read yet, while it streams. It is never kept in memory. */
export class StreamedBody {
  readonly #raw: RawRequest;
  readonly #hash: Hash = createHash('sha256');
  /** Clients choose a new multipart boundary for each attempt, so the hash leaves it out. */
  readonly #boundary: Buffer | undefined;
  /** The last bytes, which may be the start of a boundary. */
  #rest = Buffer.alloc(0);

  /** Returns `undefined` if reading has begun. */
  static watch(raw: RawRequest, { headers }: HttpRequest): StreamedBody | undefined {
    return raw.readableDidRead || raw.readableEnded ? undefined : new StreamedBody(raw, headers);
  }

  private constructor(raw: RawRequest, headers: HttpRequest['headers']) {
    const [, quoted, boundary = quoted] =
      /;\s*boundary=(?:"([^"]{1,200})"|([^\s";]{1,200}))/i.exec(String(headers['content-type'])) ?? [];
    this.#raw = raw;
    this.#boundary = boundary === undefined ? undefined : Buffer.from(`--${boundary}`);
    // A listener would start the flow before the route reads.
    const emit = raw.emit.bind(raw);
    raw.emit = (event, ...args) => {
      if (event === 'data') this.#update(toBytes(args[0], raw.readableEncoding));
      return emit(event, ...args);
    };
  }

  /** Returns `undefined` unless the whole body has been read. */
  getDigest(): string | undefined {
    return this.#raw.readableEnded ? this.#hash.copy().update(this.#rest).digest('base64url') : undefined;
  }

  /** Reads the body instead of the route. Rejects if the caller disconnects. */
  async readDigest(): Promise<string | undefined> {
    for await (const _ of this.#raw);
    return this.getDigest();
  }

  #update(chunk: Uint8Array): void {
    const boundary = this.#boundary;
    if (!boundary) return void this.#hash.update(chunk);
    let bytes = Buffer.concat([this.#rest, chunk]);
    for (let at = bytes.indexOf(boundary); at >= 0; at = bytes.indexOf(boundary)) {
      this.#hash.update(bytes.subarray(0, at)).update('--');
      bytes = bytes.subarray(at + boundary.length);
    }
    const end = Math.max(0, bytes.length - boundary.length);
    this.#hash.update(bytes.subarray(0, end));
    this.#rest = bytes.subarray(end);
  }
}
