/** Maps the RealWorld API to calls. The routes act as their caller, so the machines decide on access. */
import type { Cluster } from 'decoraft/client';
import { Hono } from 'hono';
import { bodyLimit } from 'hono/body-limit';
import { cors } from 'hono/cors';
import { createAccountRoutes } from './accounts.js';
import { createArticleRoutes, createCommentRoutes, createListRoutes } from './articles.js';
import { ApiError, toErrorResponse } from './errors.js';
import { Logins } from './logins.js';
import { createProfileRoutes } from './profiles.js';

const MAX_BODY_BYTES = 100_000;
const TOO_LARGE = new ApiError(413, { request: ['is too large'] });
const UNKNOWN_PATH = new ApiError(404, { path: ['not found'] });

export function createApi(cluster: Cluster, secret: string): Hono {
  const logins = new Logins(cluster, secret);
  const api = new Hono();

  // Any RealWorld frontend may call the API. That is safe, because it uses no cookies.
  api.use(cors());
  api.use(bodyLimit({ maxSize: MAX_BODY_BYTES, onError: () => toErrorResponse(TOO_LARGE) }));

  api.route('/api', createAccountRoutes(cluster, logins));
  api.route('/api', createProfileRoutes(logins));
  // The lists come first, so that `/articles/feed` is not read as a slug.
  api.route('/api', createListRoutes(logins));
  api.route('/api', createArticleRoutes(logins));
  api.route('/api', createCommentRoutes(logins));

  api.notFound(() => toErrorResponse(UNKNOWN_PATH));
  api.onError(toErrorResponse);
  return api;
}
