import { escapeControls, type Logger, type LogLevel } from '../../base/index.js';

const RANK: Readonly<Record<LogLevel, number>> = { debug: 0, info: 1, warn: 2, error: 3 };

/**
 * Creates a logger that writes one line per message to standard error: time, level, message and fields.
 * Errors without a code include their stack.
 *
 * @param minimum Lowest level to write.
 */
export function stderrLogger(minimum: LogLevel = 'warn'): Logger {
  return {
    log(level, message, fields = {}) {
      if (RANK[level] < RANK[minimum]) return;
      const details = Object.entries(fields).map(([key, value]) => ` ${key}=${format(value)}`);
      process.stderr.write(
        `${new Date().toISOString()} ${level} ${escapeControls(message + details.join(''))}\n`,
      );
    },
  };
}

/** Formats a field. An error without a code is a bug, so its stack shows where it was thrown. */
function format(value: unknown): string {
  if (!(value instanceof Error)) return JSON.stringify(value) ?? String(value);
  return JSON.stringify('code' in value ? value.message : (value.stack ?? value.message));
}
