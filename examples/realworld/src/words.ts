import { stemmer } from 'stemmer';

/** Returns the distinct stems of an English text, so that "replicated" also finds "replication". */
export function toStems(text: string): string[] {
  const words = text.toLowerCase().match(/[a-z\d]{2,40}/g) ?? [];
  // An entity may have 1,000 entries in an index.
  return [...new Set(words.map((word) => stemmer(word)))].slice(0, 1_000);
}
