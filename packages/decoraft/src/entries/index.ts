/**
 * # Decoraft for machines and services
 *
 * Everything to define state machines and services. `decoraft/server` runs them, `decoraft/client` calls
 * them.
 *
 * The entry points only re-export the layers. These three export what an application uses, and a test limits
 * the number of their names. `parts.ts` serves those who assemble a server by hand, and `generated-*.ts` the
 * generated code.
 *
 * @module
 */
export {
  CALL_METADATA,
  contextVariable,
  CURRENT_MEMBER,
  DecoraftError,
  type ErrorCode,
  IS_LEADER,
  type KeyRange,
  type OrderedKey,
  type PageRequest,
  type Principal,
  Secret,
  type VectorClock,
  vectorClock,
} from '../toolkit/base/index.js';
export {
  createDashboard,
  type Dashboard,
  type DashboardAction,
  type DashboardChart,
  type DashboardField,
  type DashboardPage,
  type DashboardQueries,
  type DashboardRequest,
  type DashboardRow,
  type DashboardSubject,
} from '../toolkit/dashboard/index.js';
export {
  canonicalKey,
  type IndexEntries,
  type IndexEntry,
  type InputSchema,
  isRejected,
  type RunState,
  type RunStatus,
  type SessionId,
  type TimerId,
  type Unchecked,
} from '../toolkit/protocol/index.js';
export { rpc, RpcService } from '../toolkit/service/index.js';
export {
  type AccessRule,
  cmd,
  type CommandContext,
  type CommandOptions,
  type DeepReadonly,
  event,
  type EventOptions,
  type EventSource,
  field,
  index,
  qry,
  type QueryOptions,
  ref,
  type RowMigrations,
  StateMachine,
  sub,
  table,
  type Table,
  type TableIndex,
  type TableIndexRange,
  type TableOptions,
  type TablePage,
} from '../toolkit/state-machine/index.js';
