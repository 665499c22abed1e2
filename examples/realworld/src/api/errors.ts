/** Turns errors into those of the specification. The message of a `DecoraftError` never reaches a user. */
import { DecoraftError, getHttpStatus } from 'decoraft/client';
import type { RefusalCode } from '../refusal.js';

export class ApiError extends Error {
  constructor(
    readonly status: number,
    readonly messagesByField: Partial<Record<string, string[]>>,
  ) {
    super(`the request has failed with status ${status}`);
  }
}

const BY_REFUSAL: Record<RefusalCode, ApiError> = {
  'comment-forbidden': new ApiError(403, { comment: ['forbidden'] }),
  'comment-not-found': new ApiError(404, { comment: ['not found'] }),
  'profile-not-found': new ApiError(404, { profile: ['not found'] }),
  'too-many-follows': new ApiError(422, { following: ['has too many users'] }),
};

const BY_UNIQUE_INDEX: Record<string, ApiError> = {
  byEmail: new ApiError(409, { email: ['has already been taken'] }),
  byUsername: new ApiError(409, { username: ['has already been taken'] }),
};

const BY_MISSING_ENTITY: Record<string, ApiError> = {
  articles: new ApiError(404, { article: ['not found'] }),
  // The user was erased after the login.
  users: new ApiError(401, { token: ['is invalid'] }),
};

export function toErrorResponse(error: Error): Response {
  const expected = error instanceof DecoraftError ? translate(error) : error;
  if (expected instanceof ApiError) {
    return Response.json({ errors: expected.messagesByField }, { status: expected.status });
  }
  console.error(error);
  // For example 429 above a quota, or 503 without a leader.
  const status = error instanceof DecoraftError ? getHttpStatus(error) : 500;
  return Response.json({ errors: { request: ['has failed'] } }, { status });
}

function translate(error: DecoraftError): ApiError | undefined {
  const data = (error.data ?? {}) as {
    code?: RefusalCode;
    indexName?: string;
    missingEntity?: { machine: string };
  };
  if (data.code) return BY_REFUSAL[data.code];
  if (data.indexName) return BY_UNIQUE_INDEX[data.indexName];
  if (data.missingEntity) return BY_MISSING_ENTITY[data.missingEntity.machine];
  // The routes only call a user's own `User`, so the rule that has refused is that of `Article`.
  if (error.code === 'PermissionDenied') return new ApiError(403, { article: ['forbidden'] });
  if (error.code === 'InvalidArgument') return new ApiError(422, { request: ['is invalid'] });
  return undefined;
}
