/** Enforces `IndexOptions.access`. It decides on the prefix alone, which no other option of a range can widen. */
import {
  copyPrincipal,
  createRefusal,
  isTrusted,
  type KeyPart,
  type Principal,
  runUserCode,
} from '../../../base/index.js';
import type { IndexRange } from '../../../protocol/index.js';
import { findIndexTag, type IndexOptions } from '../../api/decorators.js';
import type { RegisteredMachine } from '../machines/registration.js';
import { reportBug } from '../../state/bugs.js';

/** Does nothing if the class lacks the index. @throws DecoraftError `PermissionDenied` */
export function assertMayList(
  machine: RegisteredMachine,
  index: string,
  { prefix = [] }: IndexRange,
  caller: Principal,
): void {
  const tag = caller.roles.some(isTrusted) ? undefined : findIndexTag(machine.instance, index);
  const reason =
    tag && findRefusal(tag, [prefix].flat(), caller, (thrown) => reportBug(machine, index, thrown));
  if (reason === undefined) return;
  throw createRefusal(
    'PermissionDenied',
    `${JSON.stringify(caller.id)} may not list ${machine.name}.${index}: ${reason}`,
  );
}

function findRefusal(
  { access, roles }: IndexOptions,
  prefix: readonly KeyPart[],
  caller: Principal,
  onError: (thrown: unknown) => void,
): string | undefined {
  if (access === 'everybody') return undefined;
  if (access === 'owner')
    return prefix[0] === caller.id ? undefined : 'the prefix must begin with the ID of the user';
  if (!access && roles)
    return "roles alone admit no users; to admit all with such a role, add access: 'everybody' to @index";
  if (!access) return "the index admits no users; write @index({ access: 'owner' }), a rule, or 'everybody'";
  try {
    const verdict: unknown = runUserCode(() => access(copyPrincipal(caller), prefix));
    return verdict === true ? undefined : 'its access rule has refused this prefix';
  } catch (thrown) {
    onError(thrown);
    return 'its access rule has thrown; make it return true or false';
  }
}
