/** Messages quote the text of users, which must neither forge lines nor steer a terminal. */
import { type Logger, noopLogger } from './ports.js';
import { leaveRealm } from './realm-exit.js';
import { isSecret, SECRET_MASK } from './secret.js';

/** Control characters, line separators, and the marks that reverse the direction of text. */
const CONTROLS = /[\p{Control}\u2028-\u202E\u2066-\u2069]/gu;
const MAX_LOGGED_LENGTH = 2_000;
const MAX_LOGGED_ITEMS = 100;
const MAX_LOGGED_DEPTH = 5;

/** Uses the escapes of JSON, so that a line of JSON keeps its value. */
export function escapeControls(text: string): string {
  return text.replaceAll(CONTROLS, (control) =>
    control === '\n' ? '\\n' : `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Returns one line of at most 2,000 characters. A second call changes nothing. */
export function toLogText(text: string): string {
  const line = escapeControls(text.slice(0, MAX_LOGGED_LENGTH + 1));
  return line.length > MAX_LOGGED_LENGTH ? `${line.slice(0, MAX_LOGGED_LENGTH - 1)}…` : line;
}

/** Wraps each logger of the application. Applies {@link toLogText} to each message, and to all text in its fields. */
export function createSafeLogger(logger: Logger): Logger {
  if (logger === noopLogger) return logger;
  return {
    log(level, message, fields) {
      leaveRealm();
      logger.log(level, toLogText(message), toLogValue(fields) as typeof fields);
    },
  };
}

/**
 * Prepares text, plain data or an error for a log: escapes control characters, and cuts each text at 2,000
 * characters. Returns `value` itself if nothing changes, and otherwise a copy.
 */
export function toLogValue(value: unknown): unknown {
  return toSafeValue(value, 0);
}

function toSafeValue(value: unknown, depth: number): unknown {
  if (typeof value === 'string') return toLogText(value);
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  if (isSecret(value)) return SECRET_MASK;
  if (depth === MAX_LOGGED_DEPTH) return '…';
  const entries = Object.entries(value);
  if (value instanceof Error)
    entries.unshift(['name', value.name], ['message', value.message], ['cause', value.cause]);
  const safe = entries
    .slice(0, MAX_LOGGED_ITEMS)
    .map(([key, item]) => [toLogText(key), toSafeValue(item, depth + 1)] as const);
  if (entries.every(([key, item], at) => key === safe[at]?.[0] && Object.is(item, safe[at][1]))) return value;
  if (Array.isArray(value)) return safe.map(([, item]) => item);
  if (!(value instanceof Error)) return Object.fromEntries(safe);
  const { message, name, stack = '' } = value;
  const frames = stack.includes(message) ? stack.slice(stack.indexOf(message) + message.length) : '';
  return Object.assign(new Error(), Object.fromEntries(safe), {
    stack: toLogText(`${name}: ${message}`) + frames,
  });
}
