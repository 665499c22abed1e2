/**
 * Decoraft for tests
 *
 * Runs your machines alone, or on simulated clusters with injected faults. The checkers of Raft itself are
 * internal.
 *
 * @module
 */
export {
  type AppendListInput,
  appendListModel,
  type AppendListOutput,
  type Check,
  type CounterInput,
  counterModel,
  type Deployment,
  describeEvent,
  FAULT_KINDS,
  type FaultKind,
  InvariantViolated,
  type KeyValueInput,
  keyValueModel,
  type KeyValueOutput,
  linearizable,
  loadRelease,
  type Model,
  type NodeProbe,
  type Operation,
  type Outcome,
  type RegisterInput,
  registerModel,
  type RegisterOutput,
  type SequentialMachine,
  sequentialModel,
  shrink,
  simulate,
  SimulationFailed,
  type SimulationOptions,
  type SimulationReport,
  type Transition,
  type TestEntities,
  type TestMachine,
  testMachine,
  type TestMachineControls,
  type TestMachineOptions,
  testServices,
  type TraceEvent,
  type Workload,
  type WorkloadContext,
} from '../testing/index.js';
