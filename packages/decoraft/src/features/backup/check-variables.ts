import { assertSpelling, DecoraftError, readVariable, type Variables } from '../../toolkit/base/index.js';
import type { BackupOptions } from './continuous-backup.js';

/** Without one of these, the backup would go to another provider, or use other credentials. */
const S3_VARIABLES = [
  'AWS_ACCESS_KEY_ID',
  'AWS_DEFAULT_REGION',
  'AWS_ENDPOINT_URL',
  'AWS_ENDPOINT_URL_S3',
  'AWS_PROFILE',
  'AWS_REGION',
  'AWS_S3_ADDRESSING_STYLE',
  'AWS_SECRET_ACCESS_KEY',
  'AWS_SESSION_TOKEN',
] as const;

/**
 * The operator believes in the variables, so the option must not silently send the backup elsewhere, or encrypt it
 * with another key.
 *
 * @throws DecoraftError `InvalidArgument` for a misspelled variable, or one that the option contradicts.
 */
export function checkBackupVariables(options: BackupOptions | undefined, variables: Variables): void {
  const { key, to } = options ?? {};
  assertSpelling(variables, S3_VARIABLES);
  const url = typeof to === 'string' ? to : to?.url;
  const variableUrl = readVariable(variables, 'DECORAFT_BACKUP');
  if (url !== undefined && variableUrl !== undefined && trimUrl(url) !== trimUrl(variableUrl)) {
    const message = `the option backup.to is ${url}, but DECORAFT_BACKUP is ${variableUrl}; remove one of them`;
    throw new DecoraftError('InvalidArgument', message);
  }
  const variableKey = readVariable(variables, 'DECORAFT_BACKUP_KEY');
  if (key !== undefined && variableKey !== undefined && joinKeys(key) !== joinKeys(variableKey)) {
    const message = 'the option backup.key differs from DECORAFT_BACKUP_KEY; remove one of them';
    throw new DecoraftError('InvalidArgument', message);
  }
}

const trimUrl = (url: string): string => url.trim().replace(/\/$/, '');

const joinKeys = (keys: string | readonly string[]): string =>
  [keys]
    .flat()
    .join()
    .split(/[\s,]+/)
    .filter(Boolean)
    .join();
