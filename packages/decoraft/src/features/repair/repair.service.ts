import { DecoraftError } from '../../toolkit/base/index.js';
import type { RaftNode } from '../../toolkit/host/index.js';
import { encodeProposal } from '../../toolkit/protocol/index.js';
import { decodeValue } from '../../toolkit/rpc/index.js';
import { type OperatorRequest, OperatorService } from '../../toolkit/server/index.js';
import { rpc } from '../../toolkit/service/index.js';
import type { Replica } from '../../toolkit/state-machine/index.js';
import { listPrincipals } from '../../toolkit/state-machine/store/entities/principals.js';
import { CommandHold } from './command-hold.js';
import { Repairs } from './feature.js';
import {
  type LinkedRepairProposal,
  listRepairs,
  MAX_LINKED_REPAIRS,
  type RepairProposal,
  type RepairResponse,
  type RepairStatus,
} from './records.js';

const DIFFERS =
  'the cluster has another state than the plan shows, although no command has changed it; ' +
  'make a new plan, and if this remains, check your build with `decoraft history replay --check`';

/** Logs the repairs of `decoraft history repair`. */
export class RepairService extends OperatorService {
  static override readonly roles = ['decoraft:admin'];

  /** Makes the leader refuse new commands for up to a second, or ends that. Returns when those in flight have run. */
  @rpc async holdCommands(isHeld: boolean): Promise<void> {
    const { group, leader } = this.request;
    group.findPart(CommandHold)!.set(isHeld);
    if (isHeld) await leader.proposer.proposeOwn({ kind: 'advance-time' });
  }

  /** If a response is lost, the repeated call reports `changed`. */
  @rpc async repair(proposal: LinkedRepairProposal | RepairProposal): Promise<RepairResponse> {
    const { request } = this;
    const repairs = listRepairs(proposal);
    const node = request.leader;
    // A new leader may not have applied the latest erasure yet.
    await node.reads.linearize();
    await node.snapshots.whenRestored();
    const { features, machines } = node.replica;
    features.ownership.assertReady();
    let refusal = proposal.kind === 'repair.linked' ? checkLinked(node, repairs) : undefined;
    for (const repair of repairs) refusal ??= await compare(request, repair);
    // After the comparison, during which an erasure may be applied.
    const [reason] = repairs.flatMap((repair) => findErasedInRepair(node.replica, repair) ?? []);
    if (reason) return { kind: 'refused', reason };
    if (refusal) return refusal;
    for (const { key, machine, operator } of repairs)
      request.audit('an operator requests to repair an entity', {
        operator,
        machine: machines.findName(machine),
        key,
      });
    const logged = repairs.map((repair) => ({ ...repair, seenHash: undefined }));
    const entry: typeof proposal =
      proposal.kind === 'repair.entity' ? logged[0]! : { ...proposal, repairs: logged };
    const { index, outcome } = await node.proposer.proposeStamped(encodeProposal(entry), request.caller);
    if (outcome.kind === 'value') return { kind: decodeValue(outcome.value) as RepairStatus, index };
    if (outcome.code === 'Moved') return { kind: 'moved', group: features.ownership.findRoute(repairs[0]!)! };
    return { kind: 'refused', reason: outcome.message };
  }
}

/** Returns the response for a repair that would replace another state than its plan has shown. */
async function compare(
  { group, leader }: OperatorRequest,
  repair: RepairProposal,
): Promise<RepairResponse | undefined> {
  const { replica, snapshots } = leader;
  const pause = async (): Promise<void> => {
    await new Promise<void>((resolve) => group.ports.soon(resolve));
    await snapshots.whenRestored();
  };
  try {
    const result = await replica.get(Repairs).compare(repair, pause);
    if (result === 'changed') return { kind: 'changed', index: replica.appliedIndex };
    return result === 'differs' ? { kind: 'refused', reason: DIFFERS } : undefined;
  } catch (thrown) {
    const { code, message } = DecoraftError.from(thrown);
    if (code === 'Moved') return { kind: 'moved', group: replica.features.ownership.findRoute(repair)! };
    return { kind: 'refused', reason: message };
  }
}

const refuse = (reason: string): RepairResponse => ({ kind: 'refused', reason });

/** Returns the refusal of linked repairs that the group cannot apply together. */
function checkLinked({ replica }: RaftNode, repairs: readonly RepairProposal[]): RepairResponse | undefined {
  const keyCount = new Set(repairs.map(({ key, machine }) => `${machine}/${key}`)).size;
  if (keyCount === 0 || keyCount > MAX_LINKED_REPAIRS || keyCount < repairs.length)
    return refuse(`a linked repair needs 1 to ${MAX_LINKED_REPAIRS} different keys; make a new plan`);
  if (new Set(repairs.map((repair) => replica.features.ownership.findRoute(repair))).size > 1)
    return refuse('a split has separated the linked keys; correct them with commands');
  return undefined;
}

/** Returns why a repair must be refused, if it may bring erased data back. */
function findErasedInRepair({ features }: Replica, repair: RepairProposal): string | undefined {
  if (repair.record.length === 0) return undefined;
  // An entity that was destroyed before an erasure is only known by its writers.
  const writers = repair.changedAt === 0 ? listPrincipals(repair.record) : [];
  const erasedMs = [repair, ...writers]
    .map((target) => features.erased.getTimeMs(target))
    .find((timeMs) => timeMs > 0 && timeMs >= repair.sinceMs);
  if (erasedMs === undefined) return undefined;
  return `its data was erased at ${new Date(erasedMs).toISOString()}; make a plan with --candidate and a later --from`;
}
