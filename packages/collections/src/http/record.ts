import { createProblem, type HttpResponse, type RawResponse, toBytes } from './exchange.js';

const MAX_BODY_BYTES = 524_288;
const STORED_HEADERS = /^(?:content-(?:type|encoding|language|disposition)|location|etag|cache-control)$/i;
/** Streams never end a closed response. A route that writes by itself has this long for its next call. */
const MAX_SILENCE_MS = 1_000;

/**
 * Copies a response while it is sent. Continues after the caller has disconnected, because the route does
 * too. Never rejects.
 *
 * @returns The response for duplicates; `undefined` if they must run the route again.
 */
export function record(raw: RawResponse, timeoutMs: number): Promise<HttpResponse | undefined> {
  const { req } = raw;
  const isBodyStreamed = !req.readableDidRead && !req.readableEnded;
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  let headers: HttpResponse['headers'] | undefined;
  let writtenStatus: number | undefined;
  let hasBegun = false;
  let isClosed = false;
  const isUploadBroken = (): boolean =>
    isClosed && isBodyStreamed && !req.readableEnded && (req.readableDidRead || req.readableFlowing !== null);

  const getResponse = (hasEnded: boolean): HttpResponse | undefined => {
    const status = raw.statusCode;
    if (status === 429 || status === 503) return undefined;
    if (isUploadBroken() && (!hasEnded || status >= 400)) return undefined;
    // A closed response sends no headers, so an error handler can still begin a second one.
    if (!hasEnded || status !== (writtenStatus ?? status)) {
      return createProblem(410, `The response (${status}) was interrupted`);
    }
    if (bytes > MAX_BODY_BYTES) return createProblem(410, `The response (${status}) was too large to keep`);
    return { status, headers: headers ?? {}, body: new Uint8Array(Buffer.concat(chunks)) };
  };

  return new Promise((resolve) => {
    let silence: ReturnType<typeof setTimeout> | undefined;
    let isFinished = false;
    const finish = (response: HttpResponse | undefined): void => {
      isFinished = true;
      clearTimeout(deadline);
      clearTimeout(silence);
      resolve(response);
    };
    const deadline = setTimeout(finish, timeoutMs, createProblem(504, 'The first request did not finish'));
    deadline.unref();
    const awaitSilence = (): void => {
      clearTimeout(silence);
      if (isFinished || !isClosed || !(hasBegun || isUploadBroken())) return;
      silence = setTimeout(() => finish(getResponse(false)), MAX_SILENCE_MS).unref();
    };
    const begin = (): void => {
      hasBegun = true;
      awaitSilence();
    };

    raw.on('pipe', begin);
    raw.on('close', () => {
      isClosed = true;
      awaitSilence();
    });
    for (const method of ['writeHead', 'write', 'end', 'destroy'] as const) {
      const original = raw[method].bind(raw) as (...args: unknown[]) => boolean;
      raw[method] = (...args: unknown[]) => {
        // Reads the headers before outer middleware, such as compression, changes them.
        headers ??= selectHeaders(raw, method === 'writeHead' ? args.at(-1) : undefined);
        if (method === 'write') writtenStatus ??= raw.statusCode;
        const chunk = toBytes(args[0], args[1]);
        bytes += chunk.length;
        if (bytes <= MAX_BODY_BYTES) chunks.push(new Uint8Array(chunk));
        begin();
        if (method === 'end') finish(getResponse(true));
        return original(...args);
      };
    }
  });
}

/** @param more The last argument of `writeHead`: an object, or an array of names and values. */
function selectHeaders(raw: RawResponse, more: unknown): HttpResponse['headers'] {
  const all: (readonly unknown[])[] = Object.entries(raw.getHeaders());
  if (Array.isArray(more)) for (let at = 0; at < more.length; at += 2) all.push(more.slice(at, at + 2));
  else if (typeof more === 'object' && more) all.push(...Object.entries(more));
  const stored = all.filter(([name]) => STORED_HEADERS.test(String(name)));
  return Object.fromEntries(stored.map(([name, value]) => [String(name).toLowerCase(), String(value)]));
}
