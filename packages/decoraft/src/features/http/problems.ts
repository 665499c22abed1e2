/** Errors as `application/problem+json` (RFC 9457). */
import {
  DecoraftError,
  type ErrorCode,
  getDetail,
  getErrorMessageWithoutCode,
  getHttpStatus,
  isOutOfService,
} from '../../toolkit/base/index.js';
import { toApiJson } from '../../toolkit/protocol/index.js';
import type { ApiResponse } from '../../toolkit/rpc/server/index.js';

/** A refusal for which HTTP has a status of its own. */
export class HttpError extends DecoraftError {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;

  constructor(status: number, code: ErrorCode, message: string, headers: Record<string, string> = {}) {
    super(code, message);
    this.status = status;
    this.headers = headers;
  }
}

function getStatus(error: DecoraftError): number {
  if (error instanceof HttpError) return error.status;
  // This node has failed or was removed. The status makes callers and proxies try another one.
  return isOutOfService(error) ? 503 : getHttpStatus(error);
}

export function formatProblem(error: DecoraftError): string {
  const { code, mayHaveHappened, nextStep } = error;
  const problem = {
    type: `urn:decoraft:error:${code}`,
    title: code,
    status: getStatus(error),
    detail: getErrorMessageWithoutCode(error),
    code,
    nextStep,
    mayHaveHappened,
    data: selectData(error),
    issues: error.issues,
  };
  return toApiJson(problem, 'mask');
}

/** All other data is for Decoraft's own client. */
function selectData(error: DecoraftError): unknown {
  const pick = (...names: string[]) =>
    Object.fromEntries(names.map((name) => [name, getDetail(error, name)]));
  if (error.code === 'CommandRejected') return pick('message', 'code', 'data');
  if (error.code === 'AlreadyExists') return pick('indexName');
  if (getDetail(error, 'missingEntity')) return pick('missingEntity');
  return getDetail(error, 'quota') && pick('quota');
}

export function toProblemResponse(error: DecoraftError): ApiResponse & { readonly body: string } {
  const status = getStatus(error);
  const { retryAfterMs = status === 429 || status === 503 ? 1 : undefined } = error;
  const headers = {
    'content-type': 'application/problem+json',
    'cache-control': 'no-store',
    ...(status === 401 && { 'www-authenticate': 'Bearer' }),
    ...(retryAfterMs !== undefined && { 'retry-after': String(Math.ceil(retryAfterMs / 1_000)) }),
    ...(error instanceof HttpError && error.headers),
  };
  return { status, headers, body: formatProblem(error) };
}
