/** The data of the API, and the limits on everything that a user can store. */
import type { IndexEntries } from 'decoraft';
import { z } from 'zod';

const name = z.string().min(1).max(100);
const longText = z.string().min(1).max(10_000);
const optionalText = z.string().max(2_000).nullable();

export const commentText = longText;
export const settings = z
  .object({ email: z.email().max(254).toLowerCase(), username: name, bio: optionalText, image: optionalText })
  .partial();
// Ten tags of this length fit into the value of an index.
const tagList = z.array(z.string().min(1).max(30)).max(10);
export const draft = z.object({ title: name, description: name, body: longText, tagList });
export const edits = draft.exactPartial();

export type Settings = z.infer<typeof settings>;
export type Draft = z.infer<typeof draft>;
export type Edits = z.infer<typeof edits>;

export interface Account {
  email: string;
  username: string;
  bio: string | null;
  image: string | null;
}

export interface Profile extends Omit<Account, 'email'> {
  following: boolean;
}

export interface Post extends Draft {
  authorId: string;
  createdAt: Date;
  updatedAt: Date;
}

export interface ArticleView extends Omit<Post, 'authorId'> {
  slug: string;
  author: Profile;
  favorited: boolean;
  favoritesCount: number;
}

export interface ArticleList {
  articles: ArticleView[];
  articlesCount: number;
}

export interface Comment {
  authorId: string;
  body: string;
  createdAt: Date;
}

export interface CommentView extends Omit<Comment, 'authorId'> {
  id: number;
  author: Profile;
}

/**
 * `#raft` selects the articles with the tag `raft`, and `#` all articles. A username narrows either list to one
 * author. `favorited` selects the favourites of that user instead.
 */
export type Filter = `#${string}` | 'favorited';

/**
 * A kind of list, the name or ID that selects one such list, and the time by which it is sorted. In the list of
 * a tag, the name is the ID of an author, or empty for all authors.
 */
export type ListKey = [kind: string, name: string, time: number];

/** The result of an index. Only the index `Article.lists` needs a value: the tags. */
export type Listing = IndexEntries<ListKey, string[]> | undefined;

export const page = z.object({ limit: z.int().min(1).max(100), offset: z.int().min(0).max(900) });
export type Page = z.infer<typeof page>;

/** A client receives the `code` as `error.data.code`. */
export function refuse(code: 'Missing' | 'Forbidden', message: string): never {
  throw Object.assign(new Error(message), { code });
}
