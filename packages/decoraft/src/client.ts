/**
 * # Decoraft for clients, in Node.js and browsers
 *
 */
export * from '@decoraft/client';
export * from '@decoraft/service/client';
export { type Logger, type LogLevel, onAbort } from '@decoraft/base';
export {
  type Consistency,
  DecoraftError,
  type ErrorCode,
  NEXT_STEP,
  type NextStep,
  type SessionId,
} from '@decoraft/protocol';
