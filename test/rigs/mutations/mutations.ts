import { ACCEPTED_WORK } from './list/accepted-work.js';
import { BRIEF_SESSIONS } from './list/brief-sessions.js';
import { BUNDLES } from './list/bundles.js';
import { CLIENTS } from './list/clients.js';
import { COLLECTIONS } from './list/collections.js';
import { COMPATIBILITY } from './list/compatibility.js';
import { CONNECTIONS } from './list/connections.js';
import { CONTAINMENT } from './list/containment.js';
import { CREATION } from './list/creation.js';
import { DESCRIPTORS } from './list/descriptors.js';
import { DETERMINISM } from './list/determinism.js';
import { DUMPS } from './list/dumps.js';
import { ELECTIONS } from './list/elections.js';
import { ENDINGS } from './list/endings.js';
import { ERASURES } from './list/erasures.js';
import { HEALTH } from './list/health.js';
import { INDEXES } from './list/indexes.js';
import { LINKED_REPAIRS } from './list/linked-repairs.js';
import { LOG } from './list/log.js';
import { LOGINS } from './list/logins.js';
import { MEMBERS } from './list/members.js';
import { MEMBERSHIP } from './list/membership.js';
import { MEMOS } from './list/memos.js';
import { NESTED_CALLS } from './list/nested-calls.js';
import { RANGES } from './list/ranges.js';
import { READ_ONLY } from './list/read-only.js';
import { PARTITIONS } from './list/partitions.js';
import { PARTS } from './list/parts.js';
import { PLACEMENT } from './list/placement.js';
import { READS } from './list/reads.js';
import { ROLLBACKS } from './list/rollbacks.js';
import { SECRETS } from './list/secrets.js';
import { PROOFS } from './list/proofs.js';
import { VERIFICATION } from './list/verification.js';
import { SEMANTICS } from './list/semantics.js';
import { PLAIN_SERVERS } from './list/plain-servers.js';
import { SERVICES } from './list/services.js';
import { SUCCESSORS } from './list/successors.js';
import { SHORT_WAYS } from './list/short-ways.js';
import { SIMULATOR } from './list/simulator.js';
import { SNAPSHOTS } from './list/snapshots.js';
import { SPLITS } from './list/splits.js';
import { STORAGE } from './list/storage.js';
import { TABLES } from './list/tables.js';
import { TRIMMING } from './list/trimming.js';
import { USERS } from './list/users.js';
import { WORKFLOWS } from './list/workflows.js';
import type { Mutation } from './mutation.js';

/** All mutations, in the order of the checklist. A mutation that survives stays here, and gets a test. */
export const MUTATIONS: readonly Mutation[] = [
  ...ELECTIONS,
  ...LOG,
  ...MEMBERSHIP,
  ...PLACEMENT,
  ...SPLITS,
  ...ROLLBACKS,
  ...LINKED_REPAIRS,
  ...BUNDLES,
  ...ERASURES,
  ...HEALTH,
  ...TABLES,
  ...ACCEPTED_WORK,
  ...USERS,
  ...PARTS,
  ...INDEXES,
  ...NESTED_CALLS,
  ...CREATION,
  ...MEMOS,
  ...READ_ONLY,
  ...PARTITIONS,
  ...RANGES,
  ...WORKFLOWS,
  ...SECRETS,
  ...DUMPS,
  ...SEMANTICS,
  ...COMPATIBILITY,
  ...VERIFICATION,
  ...PROOFS,
  ...COLLECTIONS,
  ...MEMBERS,
  ...ENDINGS,
  ...LOGINS,
  ...SNAPSHOTS,
  ...READS,
  ...CLIENTS,
  ...BRIEF_SESSIONS,
  ...STORAGE,
  ...DESCRIPTORS,
  ...DETERMINISM,
  ...CONTAINMENT,
  ...CONNECTIONS,
  ...SERVICES,
  ...PLAIN_SERVERS,
  ...SUCCESSORS,
  ...TRIMMING,
  ...SHORT_WAYS,
  ...SIMULATOR,
];
