import { compareText } from 'decoraft/internal/base';
import {
  type DecoratorName,
  getFirstName,
  getOperationId,
  isRetired,
  type MemberModel,
  type NamedClass,
} from '../model.js';
import { getTypeParts, type TypeModel } from '../type-model.js';
import { toMarkdown } from './documentation.js';
import { Imports, relativePath } from './imports.js';
import { wrapLines } from './source-text.js';
import { TypeText } from './type-text.js';

/**
 * Emits a reference of machines and services in Markdown, for callers.
 *
 * @param path The file to write, absolute.
 */
export function emitReference(classes: readonly NamedClass[], path: string): string {
  const sorted = classes.toSorted((left, right) => compareText(left.name, right.name));
  const blocks = [
    '<!-- Written by `decoraft docs`. Do not edit. -->',
    '# Machines and services',
    ...sorted.flatMap((model) => new ClassReference(model, path).blocks()),
  ];
  return `${blocks.join('\n\n')}\n`;
}

const SECTIONS: readonly (readonly [DecoratorName, string])[] = [
  ['cmd', 'Commands'],
  ['qry', 'Queries'],
  ['sub', 'Events'],
  ['rpc', 'Methods'],
];

class ClassReference {
  readonly #model: NamedClass;
  readonly #path: string;
  readonly #types: TypeText;

  constructor(model: NamedClass, path: string) {
    this.#model = model;
    this.#path = path;
    this.#types = new TypeText(model.definitions, new Imports({ path, importExtension: 'js' }, []));
  }

  blocks(): readonly string[] {
    const { documentation, kind, members, name, sourcePath } = this.#model;
    const source = relativePath(this.#path, sourcePath);
    const version = this.#model.kind === 'machine' ? getVersion(this.#model.version.declared) : '';
    return [
      `## ${name}`,
      `${kind === 'machine' ? 'Machine' : 'Service'}${version}, declared in [${source}](${encodeURI(source)}).`,
      ...toMarkdown(documentation),
      ...SECTIONS.flatMap(([decorator, title]) => {
        const own = members.filter((member) => getKind(member) === decorator);
        return own.length === 0 ? [] : [`### ${title}`, ...own.flatMap((member) => this.#member(member))];
      }),
      ...this.#typeBlocks(),
    ];
  }

  #member(member: MemberModel): readonly string[] {
    const parameters = this.#types.emitParameters(member.parameters);
    const signature = `${member.name}${parameters}: ${this.#result(member)}`;
    return [
      `#### ${member.name}`,
      codeBlock(signature),
      getFacts(member, this.#model.kind),
      ...toMarkdown(member.documentation),
    ];
  }

  #result(member: MemberModel): string {
    if (member.isStream) return this.#types.emitReference('AsyncIterable', [member.result]);
    return this.#types.emit(member.result);
  }

  /** Definitions of the named types in signatures, and of the types that they refer to. */
  #typeBlocks(): readonly string[] {
    const found = new Map<string, string>();
    const followed = new Set<string>();
    const follow = (type: TypeModel): void => {
      const key = type.kind === 'named' || type.kind === 'enum-member' ? type.definition : undefined;
      const definition = key === undefined ? undefined : this.#model.definitions.get(key);
      if (type.kind === 'named' && definition && this.#types.isWrittenByName(type.definition)) {
        if (followed.has(type.definition)) return;
        followed.add(type.definition);
        const text = this.#types.emit(type);
        const shown = this.#types.emit(definition.structure);
        // An inferred type and the recursion within it have the same name.
        if (shown !== text) found.set(text, codeBlock(`type ${text} = ${shown}`));
      }
      if (definition) follow(definition.structure);
      for (const part of getTypeParts(type)) follow(part.type);
    };
    for (const member of this.#model.members) {
      for (const { type } of member.parameters) follow(type);
      follow(member.result);
    }
    const sorted = [...found].toSorted(([left], [right]) => compareText(left, right));
    return sorted.length === 0 ? [] : ['### Types', ...sorted.map(([, block]) => block)];
  }
}

function codeBlock(code: string): string {
  return wrapLines(['```ts', code, '```']);
}

function getVersion(declared: { readonly kind: string; readonly version?: number }): string {
  return declared.version === undefined ? '' : ` of version ${declared.version}`;
}

function getKind({ decorators }: MemberModel): DecoratorName {
  return decorators[0]?.name ?? 'sub';
}

/** One line with the kind of operation, its consistency, first name and ID. */
function getFacts(member: MemberModel, owner: NamedClass['kind']): string {
  const first = getFirstName(member);
  const consistency = member.decorators[0]?.consistency;
  const facts = [
    ...(isRetired(member) ? ['retired: replayed from old logs, refused to callers'] : []),
    ...(consistency?.kind === 'given' ? [`at least ${consistency.value}`] : []),
    ...(first === member.name ? [] : [`first called \`${first}\``]),
    `id ${getOperationId(member)}`,
  ];
  const what = KIND_DESCRIPTIONS[getKind(member)];
  return `${owner === 'machine' ? what : 'Runs on the node that receives the call'}; ${facts.join('; ')}.`;
}

const KIND_DESCRIPTIONS: Readonly<Record<DecoratorName, string>> = {
  cmd: 'Changes the state',
  qry: 'Reads the state',
  sub: 'Parameters select, the value arrives',
  rpc: '',
};
