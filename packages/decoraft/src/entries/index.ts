/**
 * # Decoraft
 *
 * Everything to define state machines and services. `decoraft/server` runs them, `decoraft/client` calls
 * them. The entry points only re-export the layers.
 */
export {
  type ContextVariable,
  contextVariable,
  type ArgumentIssue,
  captureContext,
  CALL_METADATA,
  type ClockRelation,
  CURRENT_MEMBER,
  type EncodedClock,
  IS_LEADER,
  DecoraftError,
  type ErrorCode,
  NEXT_STEP,
  type NextStep,
  type Logger,
  type LogLevel,
  type Principal,
  type VectorClock,
  vectorClock,
} from '../base/index.js';
export {
  createDashboard,
  type Dashboard,
  type DashboardAction,
  type DashboardChart,
  type DashboardField,
  type DashboardMetric,
  type DashboardPage,
  type DashboardQueries,
  type DashboardRequest,
  type DashboardRow,
  type DashboardSubject,
  type DashboardTab,
  type DashboardTone,
} from '../dashboard/index.js';
export {
  canonicalKey,
  type InputSchema,
  type SessionId,
  type TimerId,
  type Unchecked,
} from '../protocol/index.js';
export { defineService, rpc, type RpcOptions, RpcService } from '../service/index.js';
export {
  cmd,
  type AccessRule,
  type CommandContext,
  type CommandOptions,
  defineOperations,
  dependOnKey,
  derived,
  type DerivedOptions,
  event,
  type EventName,
  type EventParameters,
  type EventSource,
  type EventValue,
  field,
  invalidateKey,
  type OperationOptions,
  type Notifier,
  type QueryOptions,
  qry,
  type Release,
  StateMachine,
  sub,
  type SubscriptionOptions,
} from '../state-machine/index.js';
