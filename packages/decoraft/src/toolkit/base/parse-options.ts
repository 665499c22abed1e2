import { safeParse } from 'valibot';
import { DecoraftError } from './errors.js';
import type { OptionType } from './option-types.js';

/** Errors do not show the values of options with these names. */
const CONFIDENTIAL = /secret|token|tls|auth/i;
const MAX_SHOWN_CHARACTERS = 100;

/**
 * Checks options at run time, for callers that bypass the types, and completes them with their defaults.
 *
 * @param owner Starts the message: the function or the option that takes these options.
 * @throws DecoraftError `InvalidArgument` that names the first invalid option and its value.
 */
export function parseOptions<Options>(owner: string, type: OptionType<Options>, given: unknown): Options {
  const result = safeParse(type, given, { abortEarly: true });
  if (result.success) return result.output;
  const [{ input, message, path = [], type: check }] = result.issues;
  const name = path.map(({ key }) => String(key)).join('.');
  const problem =
    check === 'strict_object'
      ? `unknown option ${name}; use ${message}`
      : `${name || 'the options'} must be ${message}, got ${describeValue(input, CONFIDENTIAL.test(name))}`;
  throw new DecoraftError('InvalidArgument', `${owner}: ${problem}`);
}

function describeValue(value: unknown, isConfidential: boolean): string {
  if (value === undefined || value === null) return String(value);
  if (typeof value === 'object') return Array.isArray(value) ? 'an array' : 'an object';
  if (isConfidential && value !== '') return `a ${typeof value}`;
  if (typeof value === 'string') return `'${value.slice(0, MAX_SHOWN_CHARACTERS)}'`;
  return typeof value === 'number' || typeof value === 'boolean' ? String(value) : `a ${typeof value}`;
}
