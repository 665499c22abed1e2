/**
 * # Decoraft for clients, in Node.js and browsers
 */
export * from '#client';
export * from '#service/client';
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
} from '#base';
export { type Consistency, type SessionId } from '#protocol';
