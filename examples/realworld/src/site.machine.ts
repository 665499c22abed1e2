import { cmd, qry, ref, StateMachine } from 'decoraft';
import { Article } from './article.machine.js';
import { Favorite } from './favorite.machine.js';
import * as schemas from './schemas.js';
import { findUserId, getProfile, getUserId, User } from './user.machine.js';
import type { ArticleList, ArticleSummary, ArticleView, Profile, SearchResult } from './views.js';
import { toSlug, toStems } from './words.js';

/** The option `intersect` takes this many prefixes. */
const MAX_SEARCH_WORDS = 16;

/**
 * Has no data: its methods join the entities. Each query sees one consistent state, and can be live.
 * `roles: ['*']` opens a method to all callers. The rules of the entities still apply to each `ref`.
 */
export class Site extends StateMachine {
  static readonly singleton = 'site';

  @cmd({ roles: ['*'], input: schemas.draft }) publish(draft: schemas.Content): ArticleView {
    const slug = toSlug(draft.title, this.context.randomUUID());
    return ref(Article, slug).create(draft);
  }

  @qry({ roles: ['*'] }) profile(username: string): Profile {
    return getProfile(getUserId(username), this.context.principal.id);
  }

  @qry({ roles: ['*'], input: schemas.page })
  listAll(page: schemas.Page, tag?: string): ArticleList {
    const { byDate, byTag } = ref.asSystem(Article);
    const range = toRange(page);
    const { count = 0, items } = tag ? byTag({ ...range, prefix: [tag] }) : byDate(range);
    return { articles: summarize(selectPage(items, page)), articlesCount: count };
  }

  @qry({ roles: ['*'], input: schemas.page })
  listByAuthor(page: schemas.Page, username: string, tag?: string): ArticleList {
    const authorId = findUserId(username);
    if (authorId === undefined) return { articles: [], articlesCount: 0 };

    const { byAuthor, byAuthorAndTag } = ref.asSystem(Article);
    const { count = 0, items } = tag
      ? byAuthorAndTag({ ...toRange(page), prefix: [authorId, tag] })
      : byAuthor({ ...toRange(page), prefix: [authorId] });
    return { articles: summarize(selectPage(items, page)), articlesCount: count };
  }

  @qry({ roles: ['*'], input: schemas.page })
  listFavorites(page: schemas.Page, username: string): ArticleList {
    const userId = findUserId(username);
    if (userId === undefined) return { articles: [], articlesCount: 0 };

    const { count = 0, items } = ref.asSystem(Favorite).byUser({ ...toRange(page), prefix: [userId] });
    const slugs = items.slice(page.offset).map(({ value }) => value.slug);
    // A favourite outlives its removed article for a moment.
    const existing = slugs.filter((slug) => ref.exists(Article, slug));
    const removedCount = slugs.length - existing.length;
    return {
      articles: existing.map((slug) => ref(Article, slug).summarize()),
      articlesCount: count - removedCount,
    };
  }

  /** Merges the articles of all users that the caller follows. */
  @qry({ roles: ['*'], input: schemas.page })
  feed(page: schemas.Page): ArticleList {
    const { byAuthor } = ref.asSystem(Article);
    const authorIds = ref(User, this.context.principal.id).listFollowed();
    const lists = authorIds.map((id) => byAuthor({ ...toRange(page), prefix: [id] }));
    const newestFirst = lists
      .flatMap(({ items }) => items)
      .map(({ entity, key: [, createdAt] }) => ({ entity, createdMs: createdAt.getTime() }))
      .toSorted((a, b) => b.createdMs - a.createdMs);
    const articlesCount = lists.reduce((sum, { count = 0 }) => sum + count, 0);
    return { articles: summarize(selectPage(newestFirst, page)), articlesCount };
  }

  /** Finds the articles that have all words of a text, the newest first. */
  @qry({ roles: ['*'], input: schemas.search })
  search(request: schemas.Search): SearchResult {
    const { after, tag, text } = request;
    const stems = toStems(text).slice(0, MAX_SEARCH_WORDS);
    const { items, next } = ref.asSystem(Article).byWord({
      intersect: stems.map((stem) => [stem] as const),
      where: ({ entity }) => !tag || ref(Article, entity).getTags().includes(tag),
      reverse: true,
      limit: 20,
      after,
    });
    return { articles: summarize(items), next };
  }

  /** Returns up to 20 tags of the 100 newest articles, the most used first. */
  @qry({ roles: ['*'] }) tags(): string[] {
    const { byDate, byTag } = ref.asSystem(Article);
    const { items } = byDate({ reverse: true, limit: 100 });
    const tags = items.flatMap(({ entity }) => ref(Article, entity).getTags());
    return [...new Set(tags)]
      .map((tag) => ({ tag, count: byTag.count([tag]) }))
      .toSorted((a, b) => b.count - a.count)
      .slice(0, 20)
      .map(({ tag }) => tag);
  }
}

/** Entries of any index of `Article`. Each `entity` is a slug. */
type ArticleEntries = readonly { entity: string }[];

/** The API has offsets, and an index has none. So a list reads from the newest entry to the end of the page. */
function toRange({ limit, offset }: schemas.Page) {
  return { reverse: true, limit: offset + limit, count: true };
}

function selectPage(entries: ArticleEntries, { limit, offset }: schemas.Page): ArticleEntries {
  return entries.slice(offset, offset + limit);
}

function summarize(entries: ArticleEntries): ArticleSummary[] {
  return entries.map(({ entity }) => ref(Article, entity).summarize());
}
