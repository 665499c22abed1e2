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
import { MIN_BYTES_PER_SECOND, REQUEST_TIMEOUT_MS } from './object-store.js';
import type { GetCredentials } from './s3-credentials.js';
import { getText, parseResponse, type XmlElement } from './s3-xml.js';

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

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** `undefined` addresses the bucket. */
  readonly key?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly signal: AbortSignal | undefined;
}

export interface S3Listing {
  /** The name of the root element of each page. */
  readonly result: string;
  readonly query: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  /** For each parameter that selects the next page, the element that has its value. */
  readonly markers: Readonly<Record<string, string>>;
  readonly signal: AbortSignal | undefined;
}

interface S3Response {
  readonly headers: Headers;
  readonly body: Uint8Array;
}

const MAX_SIGNING_KEYS = 8;
const MAX_ATTEMPTS = 5;
const BACKOFF = { baseMs: 50, maxMs: 1_000 } as const;
const NOT_IMPLEMENTED = 501;

/**
 * Signs and sends the requests for one location. Every request is short, limited in time, and retried a few
 * times on its own. Methods reject like `ObjectStore`.
 */
export class S3Client {
  readonly url: string;
  readonly prefix: string;
  readonly #location: S3Location;
  readonly #clock: Clock;
  /** Signing keys by secret and day. */
  readonly #cache = new Map<string, ArrayBuffer>();
  #hasShownVersions = false;

  constructor(location: S3Location, clock: Clock) {
    this.url = `s3://${location.bucket}/${location.prefix}`.slice(0, -1);
    this.prefix = location.prefix;
    this.#location = location;
    this.#clock = clock;
  }

  /** Whether a download or a deletion has shown that the bucket keeps versions. That needs no permission. */
  get hasShownVersions(): boolean {
    return this.#hasShownVersions;
  }

  send(request: S3Request): Promise<S3Response> {
    return this.#retry(request, (timeoutMs) => this.sendOnce(request, timeoutMs));
  }

  /**
   * Returns the root element of the response, which must have the name `result`. The status proves nothing: S3
   * sends 200 before it completes an upload, and may then send an error, or break off.
   */
  sendForResult(request: S3Request, result: string): Promise<XmlElement> {
    return this.#retry(request, async (timeoutMs) => {
      const root = parseResponse((await this.sendOnce(request, timeoutMs)).body);
      if (root?.name === result) return root;
      if (root?.name === 'Error') throw createStatusError(this.#describe(request), 500, root);
      throw this.#createForeignError(request, result);
    });
  }

  /** Yields all pages of a listing. */
  async *list({ markers, result, ...rest }: S3Listing): AsyncGenerator<XmlElement> {
    for (let next: readonly [string, string][] = []; ;) {
      const query = { ...rest.query, ...Object.fromEntries(next) };
      const request = { ...rest, method: 'GET', query } as const;
      const page = await this.sendForResult(request, result);
      yield page;
      if (getText(page, 'IsTruncated') === 'false') return;
      next = Object.entries(markers)
        .map(([parameter, element]): [string, string] => [parameter, getText(page, element)])
        .filter(([, value]) => value !== '');
      // A part of a listing would look like a backup that lacks objects.
      if (next.length === 0) throw this.#createForeignError(request, Object.values(markers).join(' or '));
    }
  }

  /** Makes one attempt. */
  async sendOnce(request: S3Request, timeoutMs: number): Promise<S3Response> {
    const place = this.#describe(request);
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
      const { headers, ok, status } = response;
      if (!ok) throw createStatusError(place, status, parseResponse(body));
      this.#hasShownVersions ||= showsVersions(request, headers);
      return { headers, body };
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

  #retry<Result>(request: S3Request, attempt: (timeoutMs: number) => Promise<Result>): Promise<Result> {
    const timeoutMs =
      REQUEST_TIMEOUT_MS + Math.floor((request.body?.length ?? 0) / MIN_BYTES_PER_SECOND) * 1_000;
    return retry(() => attempt(timeoutMs), {
      clock: this.#clock,
      signal: request.signal,
      getDelayMs: (thrown, number) =>
        hasCode(thrown, 'Unavailable') && number + 1 < MAX_ATTEMPTS
          ? backoff(number, BACKOFF, systemRandom)
          : undefined,
    });
  }

  /** A request that was cut off may succeed next time. A listing that is not S3's means a wrong endpoint. */
  #createForeignError(request: S3Request, missing: string): DecoraftError {
    const problem = `${this.#location.endpoint} did not respond like S3: ${missing} is missing`;
    const code = request.method === 'GET' ? 'InvalidArgument' : 'Unavailable';
    return new DecoraftError(code, `${this.#describe(request)}: ${problem}; check AWS_ENDPOINT_URL`);
  }

  #describe({ key }: S3Request): string {
    return key === undefined ? this.url : `${this.url}/${key}`;
  }

  async #fetch({ body, headers, key, method, query }: S3Request, signal: AbortSignal): Promise<Response> {
    const { endpoint, getCredentials, prefix, region } = this.#location;
    const { accessKeyId, secretAccessKey, sessionToken } = await rejectOnAbort(getCredentials(), signal);
    if (this.#cache.size > MAX_SIGNING_KEYS) this.#cache.clear();
    const path = key === undefined ? [] : (prefix + key).split('/').map(encodeURIComponent);
    const search = Object.entries(query ?? {}).map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
    // The store verifies this hash. It is computed off the event loop.
    const hash = await crypto.subtle.digest('SHA-256', (body ?? new Uint8Array()) as Uint8Array<ArrayBuffer>);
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

/** The response to an upload does not count: some stores without versions name one there. */
function showsVersions({ method }: S3Request, headers: Headers): boolean {
  if (method === 'GET') return (headers.get('x-amz-version-id') ?? 'null') !== 'null';
  return headers.get('x-amz-delete-marker') === 'true';
}

function createStatusError(place: string, status: number, error: XmlElement | undefined): DecoraftError {
  const kind = error ? getText(error, 'Code') : '';
  const reason = (error && getText(error, 'Message')) || kind;
  const create = (code: ErrorCode, next: string): DecoraftError =>
    new DecoraftError(code, `${place}: the store responded with status ${status} (${reason}); ${next}`);
  if (kind === 'NoSuchBucket') return create('InvalidArgument', 'create the bucket, or correct its name');
  if (status === 404) return new DecoraftError('NotFound', `${place} does not exist`);
  if (status === 401 || status === 403 || kind.endsWith('Token'))
    return create(
      'PermissionDenied',
      'check AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY or the role, and their permissions',
    );
  const isServerError = status >= 500 && status !== NOT_IMPLEMENTED;
  if (isServerError || status === 408 || status === 429 || kind === 'RequestTimeout')
    return create('Unavailable', 'retry later');
  return create(
    'InvalidArgument',
    'check the bucket, AWS_REGION, AWS_ENDPOINT_URL and AWS_S3_ADDRESSING_STYLE',
  );
}
