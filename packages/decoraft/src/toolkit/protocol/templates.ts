import type { TemplateSchema } from './schema.js';

/** The texts that the compiler accepts for `${bigint}`. */
export const BIGINT_PLACEHOLDER = /^-?(?:0|[1-9]\d*|0[xX][\da-fA-F]+|0[oO][0-7]+|0[bB][01]+)$/;

/**
 * Matches a string as the compiler matches a literal. A placeholder ends where the next text first occurs, or
 * after one character if another placeholder follows at once. Nothing is tried twice, so the time is linear.
 */
export function matchesTemplate({ placeholders, texts }: TemplateSchema, value: string): boolean {
  const first = texts[0]!;
  const last = texts.at(-1)!;
  if (value.length < first.length + last.length || !value.startsWith(first) || !value.endsWith(last))
    return false;
  let rest = value.slice(first.length, value.length - last.length);
  for (const [at, text] of texts.slice(1, -1).entries()) {
    const end = text === '' ? 1 : rest.indexOf(text);
    if (end < 0 || rest === '' || !fills(placeholders[at], rest.slice(0, end))) return false;
    rest = rest.slice(end + text.length);
  }
  return fills(placeholders.at(-1), rest);
}

/** Whether `newer` surely accepts all strings of `older`: it has wider placeholders, or only a shorter start and end. */
export function fitsTemplate(older: TemplateSchema, { placeholders, texts }: TemplateSchema): boolean {
  if (placeholders.join() === 'string')
    return older.texts[0]!.startsWith(texts[0]!) && older.texts.at(-1)!.endsWith(texts[1]!);
  return (
    JSON.stringify(older.texts) === JSON.stringify(texts) &&
    placeholders.every((each, at) => each === 'string' || each === older.placeholders[at])
  );
}

function fills(placeholder: string | undefined, text: string): boolean {
  if (placeholder === 'number') return text !== '' && Number.isFinite(Number(text));
  return placeholder === 'string' || BIGINT_PLACEHOLDER.test(text);
}
