/**
 * # Decoraft for clients, in Node.js and browsers
 */
export * from '../client/index.js';
export * from '../service/client.js';
export {
  type ArgumentIssue,
  DecoraftError,
  type ErrorCode,
  getHttpStatus,
  NEXT_STEP,
  type NextStep,
  type Logger,
  type LogLevel,
  onAbort,
  toLogValue,
} from '../base/index.js';
export {
  type Consistency,
  fromRunError,
  isRejected,
  type RunStatus,
  type SessionId,
} from '../protocol/index.js';
