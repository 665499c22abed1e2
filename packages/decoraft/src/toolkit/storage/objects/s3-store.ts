import { AwsV4Signer } from 'aws4fetch';
import {
  backoff,
  type Clock,
  concatBytes,
  DecoraftError,
  type ErrorCode,
  getErrorMessage,
  hasCode,
  onAbort,
  rejectOnAbort,
  retry,
  systemRandom,
} from '../../base/index.js';
import {
  MIN_BYTES_PER_SECOND,
  type ObjectStore,
  type PutOptions,
  REQUEST_TIMEOUT_MS,
} from './object-store.js';
import type { GetCredentials } from './s3-credentials.js';

/** A folder in S3 or a compatible store, with the credentials to use it. */
export interface S3Location {
  /** The URL of the bucket, such as `https://bucket.s3.us-east-1.amazonaws.com`. */
  readonly endpoint: string;
  readonly bucket: string;
  /** Empty, or ends with `/`. */
  readonly prefix: string;
  readonly region: string;
  readonly getCredentials: GetCredentials;
}

interface S3Request {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** `undefined` addresses the bucket. */
  readonly key?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly signal: AbortSignal | undefined;
}

interface S3Response {
  readonly headers: Headers;
  readonly body: Uint8Array;
}

/** Size of the parts of an upload and the ranges of a download. S3 requires at least 5 MiB. */
const PART_BYTES = 8 << 20;
/** The first range is short, because many readers need only the beginning. */
const FIRST_RANGE_BYTES = 256 << 10;
/** S3 allows 10,000 parts. Their size doubles after this many, which allows 240 GiB. */
const PARTS_PER_SIZE = 2_000;
const MAX_SIGNING_KEYS = 8;
const MAX_ATTEMPTS = 5;
const BACKOFF = { baseMs: 50, maxMs: 1_000 } as const;

/** Objects in a bucket. Every request is short, limited in time, and retried a few times on its own. */
export class S3Store implements ObjectStore {
  readonly url: string;
  readonly #location: S3Location;
  readonly #clock: Clock;
  /** Signing keys by secret and day. */
  readonly #cache = new Map<string, ArrayBuffer>();

  constructor(location: S3Location, clock: Clock) {
    this.url = `s3://${location.bucket}/${location.prefix}`.slice(0, -1);
    this.#location = location;
    this.#clock = clock;
  }

  async put(key: string, data: AsyncIterable<Uint8Array>, options: PutOptions = {}): Promise<void> {
    const { signal } = options;
    let uploadId: string | undefined;
    const parts: string[] = [];
    try {
      for await (const { body, isLast } of splitIntoParts(data)) {
        if (isLast && !uploadId) {
          await this.#send({ method: 'PUT', key, body, signal });
          return;
        }
        uploadId ??= await this.#beginUpload(key, signal);
        const partNumber = String(parts.length + 1);
        const sent = await this.#send({ method: 'PUT', key, query: { partNumber, uploadId }, body, signal });
        parts.push(
          `<Part><PartNumber>${partNumber}</PartNumber><ETag>${sent.headers.get('etag')}</ETag></Part>`,
        );
      }
      const body = Buffer.from(`<CompleteMultipartUpload>${parts.join('')}</CompleteMultipartUpload>`);
      await this.#send({ method: 'POST', key, query: { uploadId: uploadId! }, body, signal });
    } catch (thrown) {
      if (uploadId) await this.#abortUpload(key, uploadId);
      throw thrown;
    }
  }

  async *get(key: string, signal?: AbortSignal): AsyncGenerator<Uint8Array> {
    let version: string | null | undefined;
    for (let at = 0, bytes = 1; at < bytes;) {
      const range = `bytes=${at}-${at + (at === 0 ? FIRST_RANGE_BYTES : PART_BYTES) - 1}`;
      const { body, headers } = await this.#send({ method: 'GET', key, headers: { range }, signal });
      version ??= headers.get('etag');
      if (version !== headers.get('etag'))
        throw new DecoraftError('Unavailable', `${this.url}/${key} was replaced while it was read; retry`);
      bytes = Number(headers.get('content-range')?.split('/')[1] ?? body.length);
      if (body.length === 0) return;
      at += body.length;
      yield body;
    }
  }

  async list(folder: string, signal?: AbortSignal): Promise<readonly string[]> {
    const prefix = this.#location.prefix + folder;
    const names = new Set<string>();
    let token: string | undefined;
    do {
      const query = {
        'list-type': '2',
        delimiter: '/',
        prefix,
        ...(token && { 'continuation-token': token }),
      };
      const { body } = await this.#send({ method: 'GET', query, signal });
      if (readElements(body, 'IsTruncated').length === 0) {
        const message = `${this.#location.endpoint} did not respond like S3; check AWS_ENDPOINT_URL`;
        throw new DecoraftError('InvalidArgument', message);
      }
      for (const key of readElements(body, 'Key|Prefix')) names.add(key.slice(prefix.length));
      [token] = readElements(body, 'NextContinuationToken');
    } while (token);
    names.delete('');
    return [...names].toSorted();
  }

  async delete(key: string, signal?: AbortSignal): Promise<void> {
    try {
      await this.#send({ method: 'DELETE', key, signal });
    } catch (thrown) {
      if (!hasCode(thrown, 'NotFound')) throw thrown;
    }
  }

  async #beginUpload(key: string, signal: AbortSignal | undefined): Promise<string> {
    const { body } = await this.#send({ method: 'POST', key, query: { uploads: '' }, signal });
    const [uploadId] = readElements(body, 'UploadId');
    if (uploadId) return uploadId;
    throw new DecoraftError('Unavailable', `${this.url}/${key}: the store did not begin an upload in parts`);
  }

  /** Best effort, and brief, because a node may be closing. The store charges for parts until then. */
  async #abortUpload(key: string, uploadId: string): Promise<void> {
    const request = { method: 'DELETE', key, query: { uploadId }, signal: undefined } as const;
    await this.#sendOnce(request, 2_000).catch(() => undefined);
  }

  #send(request: S3Request): Promise<S3Response> {
    const timeoutMs =
      REQUEST_TIMEOUT_MS + Math.floor((request.body?.length ?? 0) / MIN_BYTES_PER_SECOND) * 1_000;
    return retry(() => this.#sendOnce(request, timeoutMs), {
      clock: this.#clock,
      signal: request.signal,
      getDelayMs: (thrown, number) =>
        hasCode(thrown, 'Unavailable') && number + 1 < MAX_ATTEMPTS
          ? backoff(number, BACKOFF, systemRandom)
          : undefined,
    });
  }

  async #sendOnce(request: S3Request, timeoutMs: number): Promise<S3Response> {
    const place = request.key === undefined ? this.url : `${this.url}/${request.key}`;
    const cancel = new AbortController();
    const release = onAbort(request.signal, () => cancel.abort());
    const startTimer = () =>
      this.#clock.after(timeoutMs, () => cancel.abort(new Error(`no response within ${timeoutMs} ms`)));
    let timer = startTimer();
    try {
      const response = await this.#fetch(request, cancel.signal);
      const chunks: Uint8Array[] = [];
      for await (const chunk of response.body ?? []) {
        timer.cancel();
        timer = startTimer();
        chunks.push(chunk);
      }
      const body = concatBytes(chunks);
      // The request that completes an upload reports some errors with the status 200.
      const isLateError = request.method === 'POST' && readElements(body, 'Code').length > 0;
      if (response.ok && !isLateError) return { headers: response.headers, body };
      throw createStatusError(place, isLateError ? 500 : response.status, body);
    } catch (cause) {
      if (cause instanceof DecoraftError) throw cause;
      const reason = getErrorMessage((cause as Error).cause ?? cause);
      const message = `${place}: no result from ${this.#location.endpoint}: ${reason}`;
      throw new DecoraftError('Unavailable', `${message}; check AWS_REGION and AWS_ENDPOINT_URL`, { cause });
    } finally {
      timer.cancel();
      release();
    }
  }

  async #fetch({ body, headers, key, method, query }: S3Request, signal: AbortSignal): Promise<Response> {
    const { endpoint, getCredentials, prefix, region } = this.#location;
    const { accessKeyId, secretAccessKey, sessionToken } = await rejectOnAbort(getCredentials(), signal);
    if (this.#cache.size > MAX_SIGNING_KEYS) this.#cache.clear();
    const path = key === undefined ? [] : (prefix + key).split('/').map(encodeURIComponent);
    const search = Object.entries(query ?? {}).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    // The store verifies this hash. It is computed off the event loop.
    const hash = await crypto.subtle.digest('SHA-256', body ?? new Uint8Array());
    const signed = await new AwsV4Signer({
      accessKeyId,
      secretAccessKey,
      ...(sessionToken && { sessionToken }),
      region,
      url: [endpoint, ...path].join('/') + (query ? `?${search.join('&')}` : ''),
      service: 's3',
      method,
      headers: { ...headers, 'x-amz-content-sha256': Buffer.from(hash).toString('hex') },
      cache: this.#cache,
    }).sign();
    return fetch(signed.url, {
      method,
      headers: signed.headers,
      ...(body && { body }),
      signal,
      redirect: 'manual',
    });
  }
}

/** Yields at least one part. All but the last have the same size, which some stores require. */
async function* splitIntoParts(
  data: AsyncIterable<Uint8Array>,
): AsyncGenerator<{ readonly body: Uint8Array; readonly isLast: boolean }> {
  let pieces: Uint8Array[] = [];
  let bytes = 0;
  let count = 0;
  const getSize = (): number => PART_BYTES * 2 ** Math.floor(count / PARTS_PER_SIZE);
  for await (let chunk of data) {
    while (bytes + chunk.length > getSize()) {
      const room = getSize() - bytes;
      yield { body: concatBytes([...pieces, chunk.subarray(0, room)]), isLast: false };
      pieces = [];
      bytes = 0;
      chunk = chunk.subarray(room);
      count += 1;
    }
    pieces.push(chunk);
    bytes += chunk.length;
  }
  yield { body: concatBytes(pieces), isLast: true };
}

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/** Returns the texts of the XML elements whose name matches the pattern `names`. */
function readElements(xml: Uint8Array, names: string): readonly string[] {
  const found = new TextDecoder().decode(xml).matchAll(new RegExp(`<(?:${names})>([^<]*)</`, 'g'));
  return Array.from(found, ([, text = '']) =>
    text.replaceAll(/&(?:#(x?[\da-f]+)|(\w+));/gi, (whole, number?: string, name?: string) =>
      number ? String.fromCodePoint(Number(`0${number}`)) : (ENTITIES[name!] ?? whole),
    ),
  );
}

function createStatusError(place: string, status: number, body: Uint8Array): DecoraftError {
  const [kind = ''] = readElements(body, 'Code');
  const [reason = kind] = readElements(body, 'Message');
  const create = (code: ErrorCode, next: string): DecoraftError =>
    new DecoraftError(code, `${place}: the store responded with status ${status} (${reason}); ${next}`);
  if (kind === 'NoSuchBucket') return create('InvalidArgument', 'create the bucket, or correct its name');
  if (status === 404) return new DecoraftError('NotFound', `${place} does not exist`);
  if (status === 401 || status === 403 || kind.endsWith('Token'))
    return create(
      'PermissionDenied',
      'check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY or the role, and their permissions',
    );
  if (status >= 500 || status === 408 || status === 429 || kind === 'RequestTimeout')
    return create('Unavailable', 'retry later');
  return create(
    'InvalidArgument',
    'check the bucket, AWS_REGION, AWS_ENDPOINT_URL and AWS_S3_ADDRESSING_STYLE',
  );
}
