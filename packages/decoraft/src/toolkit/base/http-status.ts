import type { DecoraftError, ErrorCode, NextStep } from './errors.js';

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
  AlreadyExists: 409,
  CommandRejected: 409,
  // Not 429 as in gRPC, because clients and proxies would repeat the call.
  ResourceExhausted: 422,
  Overloaded: 429,
  NoSpace: 429,
  DiskFull: 429,
  Cancelled: 499,
  Unimplemented: 501,
  // An HTTP client has no contract, so only the servers can differ: during an upgrade.
  SchemaMismatch: 503,
  DeadlineExceeded: 504,
};

/**
 * Returns the HTTP status for a failed call, for the error handler of a web framework: 400 for invalid
 * arguments, 409 for a rejected command, 429 or 503 if the caller should try later, 504 after a timeout.
 */
export function getHttpStatus({ code, nextStep }: DecoraftError): number {
  return STATUS_BY_CODE[code] ?? STATUS_BY_STEP[nextStep];
}
