/** Errors as `application/problem+json` (RFC 9457). */
import { DecoraftError, type ErrorCode, getDetail, getErrorMessageWithoutCode, type NextStep } from '#base';
import { toJson } from '#protocol';
import type { ApiResponse } from '#rpc/server';

/** The statuses of the closest codes of gRPC (`google/rpc/code.proto`). */
const STATUS_BY_STEP: Readonly<Record<NextStep, number>> = {
  'fix the call': 400,
  'ask another node': 503,
  'try later': 503,
  'may have happened': 504,
  'sign in': 401,
  'start over': 410,
  'call an operator': 500,
};

/** The codes that differ from the others with their next step. */
const STATUS_BY_CODE: Readonly<Partial<Record<ErrorCode, number>>> = {
  PermissionDenied: 403,
  NotFound: 404,
  CommandRejected: 409,
  Overloaded: 429,
  NoSpace: 429,
  DiskFull: 429,
  Cancelled: 499,
  Unimplemented: 501,
  // HTTP has no contracts, so only the nodes can differ: during an upgrade.
  SchemaMismatch: 503,
  DeadlineExceeded: 504,
};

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
  return STATUS_BY_CODE[error.code] ?? STATUS_BY_STEP[error.nextStep];
}

export function formatProblem(error: DecoraftError): string {
  const { code, data, mayHaveHappened, nextStep } = error;
  return toJson({
    type: `urn:decoraft:error:${code}`,
    title: code,
    status: getStatus(error),
    detail: getErrorMessageWithoutCode(error),
    code,
    nextStep,
    mayHaveHappened,
    // The data of other codes is for Decoraft's own client.
    data: code === 'CommandRejected' ? data : undefined,
    issues: getDetail(error, 'issues'),
  });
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
