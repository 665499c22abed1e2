/** Derives the roles of a principal from the token of an OpenID Connect provider. */
import { DecoraftError, isReserved, toRoles } from '../../base/index.js';

/** Says which roles the users of a provider have. */
export interface RoleClaimOptions {
  /**
   * The claim with the roles or groups of the user, or a path such as `realm_access.roles`; `roles` by default.
   * It holds a list of names, or one name. The claims `scope` and `scp` separate their names by spaces
   * (RFC 8693, §4.2).
   */
  readonly rolesClaim?: string;
  /**
   * The roles for each name in that claim, such as `{ operators: ['decoraft:admin'], support: ['staff'] }`.
   * Other names are ignored, so a user may be in any number of groups.
   *
   * Without a mapping, each name becomes a role, unless it starts with `decoraft:`. So only a mapping can grant
   * the roles of the cluster.
   */
  readonly roleMapping?: Readonly<Record<string, readonly string[]>>;
}

type Payload = Readonly<Record<string, unknown>>;

const SCOPE_CLAIMS = new Set(['scope', 'scp']);

/**
 * Returns a function that reads the roles from a verified token. That function throws `Unauthenticated` if the
 * claim has another type.
 *
 * @throws DecoraftError `InvalidArgument` for an invalid mapping.
 */
export function createRolesReader({
  roleMapping,
  rolesClaim = 'roles',
}: RoleClaimOptions): (payload: Payload) => string[] {
  const mapping = roleMapping === undefined ? undefined : parseMapping(roleMapping);
  return (payload) => {
    const names = readNames(payload, rolesClaim);
    const roles = mapping
      ? names.flatMap((name) => mapping.get(name) ?? [])
      : names.filter((name) => name !== '' && !isReserved(name));
    // A renewed token with other roles ends the connection, and providers list groups in any order.
    return [...new Set(roles)].toSorted();
  };
}

function parseMapping(mapping: unknown): Map<string, readonly string[]> {
  if (typeof mapping !== 'object' || mapping === null || Symbol.iterator in mapping) {
    throw new DecoraftError(
      'InvalidArgument',
      "auth.roleMapping must be a plain object, such as { operators: ['decoraft:admin'] }",
    );
  }
  return new Map(
    Object.entries(mapping).map(([name, roles]) => [name, toRoles(roles, `auth.roleMapping['${name}']`)]),
  );
}

function readNames(payload: Payload, claim: string): string[] {
  // The name of a claim may itself contain dots, as `https://example.org/roles` does.
  const value =
    payload[claim] ?? claim.split('.').reduce<unknown>((parent, name) => Object(parent)[name], payload) ?? [];
  if (typeof value === 'string') return SCOPE_CLAIMS.has(claim) ? value.split(' ') : [value];
  if (Array.isArray(value) && value.every((name) => typeof name === 'string')) return value;
  throw new DecoraftError(
    'Unauthenticated',
    `the claim ${claim} of the token must be a name or a list of names; set auth.rolesClaim to such a claim`,
  );
}
