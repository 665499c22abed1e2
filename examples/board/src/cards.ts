export const COLUMNS = ['To do', 'Doing', 'Done'] as const;

export type Column = (typeof COLUMNS)[number];

export interface Card {
  readonly id: string;
  readonly title: string;
  readonly column: Column;
}

/** Returns the cards with one of them moved in front of the card `before`, or else to the end of its new column. */
export function moveCard(
  cards: readonly Card[],
  id: string,
  column: Column,
  before?: string,
): readonly Card[] {
  const card = cards.find((each) => each.id === id);
  if (!card || id === before) return cards;
  const others = cards.filter((each) => each.id !== id);
  const at = others.findIndex((each) => each.id === before);
  return others.toSpliced(at < 0 ? others.length : at, 0, { ...card, column });
}
