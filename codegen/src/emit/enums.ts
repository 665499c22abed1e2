/** Emits copies of enums for clients. The original may be in the file of a machine, which a page must not bundle. */
import type { ClientEnum } from '../enums.js';
import { emitLiteral, indent, propertyName } from './source-text.js';
import type { TypeText } from './type-text.js';

/** The client imports the type of the original under its own name, so the copy has this name until its export. */
export const getCopyName = ({ definition }: ClientEnum): string => `$${definition.name}`;

export function emitEnums(enums: readonly ClientEnum[], types: TypeText): readonly string[] {
  return enums.flatMap((each) => {
    const { members = {}, name } = each.definition;
    const original = types.getName(each.definition);
    const copy = getCopyName(each);
    // Like the compiler, map each number back to the name of its last member.
    const properties = new Map<string, string | number>();
    for (const [member, value] of Object.entries(members)) {
      properties.set(member, value);
      if (typeof value === 'number') properties.set(String(value), member);
    }
    return [
      `/** The values of \`${name}\`, without the other code of its file. */`,
      `const ${copy}: typeof ${original} = {`,
      ...indent(Array.from(properties, ([key, value]) => `${propertyName(key)}: ${emitLiteral(value)},`)),
      '} as never;',
      `type ${copy} = ${original};`,
      `export { ${copy} as ${name} };`,
      '',
    ];
  });
}
