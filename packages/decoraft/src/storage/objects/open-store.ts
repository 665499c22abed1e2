import { fileURLToPath } from 'node:url';
import { type Clock, DecoraftError, systemClock } from '../../base/index.js';
import { DirectoryStore } from './directory-store.js';
import type { ObjectStore } from './object-store.js';
import { type S3Location, S3Store } from './s3-store.js';

type Variables = Readonly<Record<string, string | undefined>>;

export interface ObjectStoreOptions {
  /** The variables of AWS's own tools, such as `AWS_ACCESS_KEY_ID`; `process.env` by default. */
  readonly variables?: Variables;
  readonly clock?: Clock;
}

/**
 * Opens `s3://BUCKET/PREFIX` or `file:///DIRECTORY`, without any I/O.
 *
 * @throws DecoraftError `InvalidArgument` for another URL, or if credentials are missing.
 */
export function openObjectStore(url: string, options: ObjectStoreOptions = {}): ObjectStore {
  const { clock = systemClock, variables = process.env } = options;
  if (url.startsWith('s3://')) return new S3Store(parseS3Location(url, variables), clock);
  if (url.startsWith('file:///') && URL.canParse(url)) return new DirectoryStore(fileURLToPath(url), clock);
  throw createUrlError(url);
}

function parseS3Location(url: string, variables: Variables): S3Location {
  const [, bucket, ...folders] = url.replace(/\/$/, '').split('/').slice(1);
  // A URL would resolve segments of dots, and lead to another object.
  if (!bucket || !/^[\w.-]+$/.test(bucket) || [bucket, ...folders].some((name) => /^\.{0,2}$/.test(name)))
    throw createUrlError(url);
  const {
    AWS_ACCESS_KEY_ID: accessKeyId,
    AWS_SECRET_ACCESS_KEY: secretAccessKey,
    AWS_SESSION_TOKEN: sessionToken,
  } = variables;
  if (!accessKeyId || !secretAccessKey) {
    const message = `no credentials for ${url}; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY`;
    throw new DecoraftError('InvalidArgument', message);
  }
  const region = variables['AWS_REGION'] || variables['AWS_DEFAULT_REGION'] || 'us-east-1';
  const endpoint =
    variables['AWS_ENDPOINT_URL_S3'] || variables['AWS_ENDPOINT_URL'] || `https://s3.${region}.amazonaws.com`;
  if (!/^https?:\/\//.test(endpoint) || !URL.canParse(endpoint)) {
    const message = `AWS_ENDPOINT_URL must be a URL such as https://host:9000, got ${endpoint}`;
    throw new DecoraftError('InvalidArgument', message);
  }
  return {
    endpoint: endpoint.replace(/\/$/, ''),
    bucket,
    prefix: folders.map((name) => `${name}/`).join(''),
    region,
    accessKeyId,
    secretAccessKey,
    ...(sessionToken && { sessionToken }),
  };
}

function createUrlError(url: string): DecoraftError {
  const shown = url.replace(/\/\/.*@/, '//…@');
  const message = `a backup's location must be s3://BUCKET/PREFIX or file:///DIRECTORY, got ${shown}`;
  return new DecoraftError('InvalidArgument', message);
}
