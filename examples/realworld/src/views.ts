/** The results of queries, in the shapes of the RealWorld specification. */

export interface Account {
  username: string;
  email: string;
  bio: string | null;
  image: string | null;
}

export interface Profile {
  username: string;
  bio: string | null;
  image: string | null;
  /** Whether the caller follows this user. */
  following: boolean;
}

export interface ArticleSummary {
  slug: string;
  title: string;
  description: string;
  tagList: string[];
  createdAt: Date;
  updatedAt: Date;
  author: Profile;
  /** Whether the article is a favourite of the caller. */
  favorited: boolean;
  favoritesCount: number;
}

export interface ArticleView extends ArticleSummary {
  body: string;
}

export interface ArticleList {
  articles: ArticleSummary[];
  /** The number of articles on all pages. */
  articlesCount: number;
}

export interface SearchResult {
  articles: ArticleSummary[];
  /** Pass it as `after` to continue. Even an empty page may have one. */
  next: string | undefined;
}

export interface CommentView {
  id: number;
  body: string;
  createdAt: Date;
  updatedAt: Date;
  author: Profile;
}
