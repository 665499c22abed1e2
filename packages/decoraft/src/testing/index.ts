/**
 * # Testing
 *
 * `simulate` runs the shipped nodes and clients with your machines in a deterministic simulation. Time,
 * network, disks and faults depend only on a seed. After every step it checks Raft's guarantees. It opens no
 * files or sockets, and never waits for real time. Read in this order:
 *
 * - `options.ts`, `simulate.ts`, `simulation.ts`: the options, result and phases of a run.
 * - `scheduler.ts`, `simulated-process.ts`, `trace.ts`: virtual time, clocks and randomness.
 * - `network.ts`, `simulated-connection.ts`, `node-disk.ts`: simulated I/O.
 * - `cluster.ts`, `simulated-node.ts`, `simulated-client.ts`: the nodes and clients. `spawned-process.ts`: the
 *   further processes of a workload, among them its plain servers.
 * - `faults/`, `operator.ts`, `maintenance.ts`, `stress.ts`: faults, operations and extreme calls.
 *   `progress.ts` checks liveness. `placed-group.ts` keeps a placed group moving, and checks its moves.
 * - `built-in-checks.ts`, `checkers/`: the guarantees.
 * - `extension.ts`: the seam for `test/rigs/swarm` in the repository.
 *
 * `test-machine.ts` and `test-services.ts` stand alone: they run a machine or services without a cluster, for unit tests.
 *
 * Not simulated: Byzantine nodes, which Raft does not tolerate, and races between threads.
 */
export { linearizable } from './built-in-checks.js';
export {
  type AcknowledgedWrite,
  AcknowledgedWrites,
  assertExactlyOnce,
  assertIssueOrder,
  assertReceivedInOrder,
  assertSessionOrder,
  type CommittedLogPart,
  type Effect,
  type IssuedCommand,
  issuedCommands,
  type PositionedEvent,
  type SessionObservation,
  StateHashes,
  type SubscriptionRecord,
} from './checkers/client-guarantees.js';
export {
  describeOperation,
  HistoryRecorder,
  type InvariantBreach,
  InvariantViolated,
  type Moment,
  type OpenOperation,
  type Operation,
  type Outcome,
} from './checkers/history.js';
export {
  assertLinearizable,
  checkLinearizability,
  type Linearizability,
  type LinearizabilityOptions,
  type LinearizationFailure,
} from './checkers/linearizability.js';
export {
  type AppendListInput,
  appendListModel,
  type AppendListOutput,
  type CounterInput,
  counterModel,
  type KeyValueInput,
  keyValueModel,
  type KeyValueOutput,
  type Model,
  type Observed,
  type RegisterInput,
  registerModel,
  type RegisterOutput,
  type SequentialMachine,
  sequentialModel,
  type Transition,
} from './checkers/models.js';
export { RaftInvariants } from './checkers/raft-invariants.js';
export type { NodeObservation } from './checkers/raft-observation.js';
export { isCertainlyNotDone, isExpected, PROBE, ProgressProbe } from './client-monitor.js';
export { SimulatedCluster } from './cluster.js';
export type { Extension, QuietStage, Stage } from './extension.js';
export { FAULT_KINDS } from './faults/schedule.js';
export type { FaultKind, FaultWeights } from './faults/weights.js';
export { Operator } from './operator.js';
export type {
  AccessOptions,
  Check,
  Deployment,
  Machines,
  NodeProbe,
  SimulationOptions,
  TunedSimulationOptions,
  Workload,
  WorkloadContext,
} from './options.js';
export { choose, integerBetween, Randomness } from './scheduler.js';
export {
  shrink,
  type ShrinkOptions,
  simulate,
  simulateWith,
  SimulationFailed,
  type SimulationReport,
} from './simulate.js';
export { SimulatedClient } from './simulated-client.js';
export { PLACED_GROUP, type SimulatedNode } from './simulated-node.js';
export {
  type TestEntities,
  type TestMachine,
  testMachine,
  type TestMachineControls,
  type TestMachineOptions,
} from './test-machine.js';
export { testServices } from './test-services.js';
export { describeEvent, type TraceEvent } from './trace.js';
export { World } from './world.js';
export { loadRelease } from './load-release.js';
