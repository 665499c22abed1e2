import { IDENTIFIER } from 'decoraft/internal/base';
import type { NamedClass } from '../model.js';
import type { Imports } from './imports.js';

/**
 * Emits the user's JSDoc comment with new indentation. Every line after the first starts with an asterisk.
 *
 * @param see Appended as a `@see` tag.
 */
export function emitDocumentation(comment: string | undefined, see?: string): readonly string[] {
  if (see !== undefined) return emitDocumentation(withReference(comment, see));
  if (comment === undefined) return [];
  const [first = '', ...others] = comment.split(/\r?\n/).map((text) => text.trim());
  const lines = others.map((text) => (text.startsWith('*') ? ` ${text}` : ` * ${text}`.trimEnd()));
  return [first, ...lines];
}

function withReference(comment: string | undefined, see: string): string {
  const reference = `@see ${see}`;
  if (comment === undefined) return `/** ${reference} */`;
  const body = comment.slice('/**'.length, -'*/'.length).trimEnd();
  // Moves text on the line of `/**` to a new line.
  const opened = body.replace(/^[^\S\r\n]*(?=\S)/, '\n* ');
  return `/**${opened}\n* ${reference}\n*/`;
}

/** Converts a JSDoc comment to blocks of Markdown: the text, a list of tags, and the examples. */
export function toMarkdown(comment: string | undefined): readonly string[] {
  if (comment === undefined) return [];
  const [body = '', ...tags] = splitSections(splitLines(comment)).map((section) =>
    withoutLinks(section).trim(),
  );
  const items = tags.filter((tag) => !isExample(tag)).map(toListItem);
  return [
    body,
    items.join('\n'),
    ...tags.filter(isExample).map((tag) => `Example:\n\n${tag.slice('@example'.length).trim()}`),
  ].filter((block) => block !== '');
}

function isExample(tag: string): boolean {
  return tag.startsWith('@example');
}

function splitLines(comment: string): readonly string[] {
  return comment
    .slice('/**'.length, -'*/'.length)
    .split(/\r?\n/)
    .map((line) => line.trim().replace(/^\* ?/, ''));
}

/** Returns the text before the first tag, then each tag with its text. Ignores tags in fenced code. */
function splitSections(lines: readonly string[]): readonly string[] {
  const sections: string[] = [''];
  let isFenced = false;
  for (const line of lines) {
    if (/^\s*```/.test(line)) isFenced = !isFenced;
    if (!isFenced && /^@[a-z]/.test(line)) sections.push(line);
    else sections.push(`${sections.pop() ?? ''}\n${line}`);
  }
  return sections;
}

/**
 * Replaces `{@link Name}`, `{@link Name | text}` and `{@link Name text}` by their text: the target is not in
 * this document.
 */
function withoutLinks(text: string): string {
  return text.replaceAll(
    /\{@link(?:code|plain)?\s+([^\s|}]+)(?:\s*\|\s*|\s+)?([^}]*)\}/g,
    (_all, name: string, shown: string) => (shown === '' ? `\`${name}\`` : shown.trim()),
  );
}

/**
 * Formats a parameter as `` - `amount`: description `` and other tags as `- **throws** description`. Indents
 * further lines.
 */
function toListItem(tag: string): string {
  const [, name = '', rest = ''] = /^@(\w+)\s*([^]*)$/.exec(tag) ?? [];
  const message = rest.replaceAll('\n', '\n  ');
  const [, parameter, description = ''] = /^(\w+)(?:\s+-)?\s*([^]*)$/.exec(message) ?? [];
  const item =
    name === 'param' && parameter !== undefined
      ? `\`${parameter}\`: ${description}`
      : `**${name}** ${message}`;
  return `- ${item}`.trim();
}

export interface ClientOptions {
  /** Whether comments lead to the class, for which the client imports its type. */
  readonly hasLinks: boolean;
}

/**
 * Links for comments, by which an editor goes from a client to the class that a user wrote. They need the
 * class in scope, so a client imports it as a type: of that nothing is left in JavaScript, and to the
 * compiler a link is a use.
 */
export class SourceLinks {
  readonly #model: NamedClass;
  readonly #imports: Imports;

  constructor(model: NamedClass, imports: Imports) {
    this.#model = model;
    this.#imports = imports;
  }

  toClass(): string {
    return `{@link ${this.#imports.classType(this.#model)}}`;
  }

  /** To the class where the name of a member is none that a link could have. */
  toMember(name: string): string {
    return IDENTIFIER.test(name) ? `{@link ${this.#imports.classType(this.#model)}.${name}}` : this.toClass();
  }
}

/** Emits the user's comment on the class, or a default one. */
export function emitClassDocumentation(
  { documentation, kind, name }: NamedClass,
  links: SourceLinks | undefined,
): readonly string[] {
  if (documentation !== undefined) return emitDocumentation(documentation, links?.toClass());
  return emitDocumentation(`/** Calls ${kind}s of the class ${links?.toClass() ?? name}. */`);
}
