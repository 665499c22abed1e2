import { stemmer } from 'stemmer';

/** Returns the distinct stems of an English text, so that "replicated" also finds "replication". */
export function toStems(text: string): string[] {
  return [...new Set(toWords(text).map((word) => stemmer(word)))];
}

/** Returns a name for URLs, such as `how-raft-works-5f0c2a91`. The UUID separates equal titles. */
export function toSlug(title: string, uuid: string): string {
  return [...toWords(title).slice(0, 6), uuid.slice(0, 8)].join('-');
}

function toWords(text: string): string[] {
  return text.toLowerCase().match(/[a-z\d]{1,30}/g) ?? [];
}
