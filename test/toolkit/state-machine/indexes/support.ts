import type { IndexPage } from 'decoraft/client';

export const listEntities = (page: IndexPage<{ key: unknown } | undefined> | undefined) =>
  page?.items.map(({ entity }) => entity);

/** Returns the items of all pages. */
export async function readAll<Entry extends { key: unknown }>(
  read: (after: string | undefined) => Promise<IndexPage<Entry>>,
) {
  const items: IndexPage<Entry>['items'][number][] = [];
  for (let page = await read(undefined); ; page = await read(page.next)) {
    items.push(...page.items);
    if (page.next === undefined) return items;
  }
}
