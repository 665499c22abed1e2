/**
 * A statement may change any object that it reaches, or copy it before a call changes it. Nothing shows whether it
 * does: the change may be in a closure or a WeakMap. So statements that use the same variable form a group, and a
 * call runs a group as a whole or not at all.
 */
import type { Statement, Variable } from './variables.js';

export interface Group {
  /** In the order of the first evaluation. */
  readonly statements: Statement[];
  readonly variables: readonly Variable[];
}

/** @param joins Whether the users of a variable belong together. A statement without such a variable has no group. */
export function findGroups(
  statements: readonly Statement[],
  joins: (variable: Variable) => boolean,
): readonly Group[] {
  const users = new Map<Variable, Statement[]>();
  for (const statement of statements)
    for (const variable of [...statement.used].filter(joins)) {
      if (!users.has(variable)) users.set(variable, []);
      users.get(variable)!.push(statement);
    }
  const groups = new Map<Statement, Group>();
  for (const [first, [statement]] of users) {
    if (groups.has(statement!)) continue;
    const variables = new Set([first]);
    const members = new Set<Statement>();
    for (const variable of variables)
      for (const user of users.get(variable)!) {
        members.add(user);
        for (const other of user.used) if (joins(other)) variables.add(other);
      }
    const group: Group = { statements: [], variables: [...variables] };
    for (const member of members) groups.set(member, group);
  }
  for (const statement of statements) groups.get(statement)?.statements.push(statement);
  return [...new Set(groups.values())];
}
