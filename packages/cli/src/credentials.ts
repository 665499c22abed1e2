import { InvalidArgumentError } from 'commander';
import type { ClientCredentials } from 'decoraft/client';
import { createSecret, createToken } from 'decoraft/server';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'pathe';
import { parseEnv } from 'node:util';
import { assertSpelling } from 'decoraft/internal/base';
import { getPin } from 'decoraft/internal/rpc/server';
import { type CliCommand, EXIT, parseText, type Terminal } from './command.js';

const HOUR_MS = 3_600_000;

/** For the help of commands that call a cluster. */
export const CREDENTIALS_HELP =
  'Reads DECORAFT_SECRET or DECORAFT_TOKEN from the environment or from the file .env.';

/**
 * Reads credentials from the environment or, if that has none, from `.env`. There are no options for them,
 * because every user of a host can list the arguments of its processes.
 *
 * @throws DecoraftError `InvalidArgument` for an unknown variable with the prefix of Decoraft.
 */
export function readCredentials({ cwd }: Pick<Terminal, 'cwd'>): ClientCredentials {
  assertSpelling(process.env);
  const own = toCredentials(process.env);
  if (Object.values(own).some(Boolean)) return own;
  const saved = readEnvFile(cwd);
  assertSpelling(saved);
  return toCredentials(saved);
}

/** Returns the variables in `.env`; none without that file. Throws if it is not in UTF-8. */
export function readEnvFile(cwd: string): NodeJS.ProcessEnv {
  const path = join(cwd, '.env');
  if (!statSync(path, { throwIfNoEntry: false })?.isFile()) return {};
  // The decoder drops a byte order mark, which would otherwise become a part of the first name.
  const text = new TextDecoder().decode(readFileSync(path));
  // Windows PowerShell writes UTF-16, in which every second byte of a name is zero.
  if (text.includes('\0'))
    throw new Error(`${path} is not in UTF-8; save it as UTF-8 without a byte order mark`);
  return parseEnv(text);
}

function toCredentials(variables: NodeJS.ProcessEnv): ClientCredentials {
  const [secret, token, cert, key, ca] = ['SECRET', 'TOKEN', 'TLS_CERT', 'TLS_KEY', 'TLS_CA'].map(
    (name) => variables[`DECORAFT_${name}`],
  );
  const tls = (cert ?? ca) === undefined ? undefined : { cert, key, ca };
  return { secret, tls, ...(token !== undefined && { token }) };
}

function requireSecret(terminal: Terminal) {
  const { secret } = readCredentials(terminal);
  if (secret !== undefined) return secret;
  throw new Error(
    'DECORAFT_SECRET is not set; put the secret of the cluster into the environment or into .env',
  );
}

/** `decoraft secret`: creates the secret of a cluster. */
export const secretCommand: CliCommand<{ readonly pin?: true }> = {
  define: (command) =>
    command
      .description(
        'Prints a new secret of 32 random bytes. Give it to all nodes and backend clients as ' +
          'DECORAFT_SECRET.',
      )
      .option(
        '--pin',
        'Print the public pin of the existing DECORAFT_SECRET instead, for addresses such as ' +
          'HOST:PORT#PIN.',
      ),
  async run(_, { pin }, terminal) {
    terminal.print(pin ? getPin(requireSecret(terminal)) : createSecret());
    return EXIT.done;
  },
};

interface TokenOptions {
  readonly for: string;
  readonly roles?: string;
  readonly hours: number;
  readonly json?: true;
}

/** `decoraft token`: signs an access token. */
export const tokenCommand: CliCommand<TokenOptions> = {
  define: (command) =>
    command
      .description(
        'Prints an access token, signed with DECORAFT_SECRET from the environment or from the file ' +
          '.env. Needs no running cluster. Use it in connect(addresses, { token }), or as DECORAFT_TOKEN.',
      )
      .requiredOption('--for <id>', 'The ID of the principal.', parseText)
      .option(
        '--roles <role,…>',
        'Its roles: your own, decoraft:member for a worker, decoraft:backend or decoraft:admin. Default: none.',
      )
      .option('--hours <hours>', 'The life of the token.', parseHours, 1)
      .option('--json', 'Print token, ID, roles and expiry as JSON.'),
  async run(_, { for: id, hours, json, roles: list = '' }, terminal) {
    const ttlMs = hours * HOUR_MS;
    const expiresAt = new Date(Date.now() + ttlMs);
    const roles = list
      .split(',')
      .map((role) => role.trim())
      .filter(Boolean);
    const token = await createToken({ secret: requireSecret(terminal), id, roles, ttlMs });
    terminal.print(json ? JSON.stringify({ token, id, roles, expiresAt }, undefined, 2) : token);
    return EXIT.done;
  },
};

function parseHours(text: string): number {
  const hours = Number(text);
  const expiresAt = new Date(Date.now() + hours * HOUR_MS);
  if (hours > 0 && !Number.isNaN(expiresAt.getTime())) return hours;
  throw new InvalidArgumentError('It must be a number above 0.');
}
