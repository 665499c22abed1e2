import { type AccessRule, cmd, index, qry, ref, StateMachine, table } from 'decoraft';
import { Favorite, toFavoriteKey } from './favorite.machine.js';
import { Refusal } from './refusal.js';
import * as schemas from './schemas.js';
import { getProfile, User } from './user.machine.js';
import type { ArticleSummary, ArticleView, CommentView } from './views.js';
import { toStems } from './words.js';

const VISITOR_METHODS = ['read', 'summarize', 'getTags', 'listComments'];
const USER_METHODS = ['create', 'favorite', 'unfavorite', 'addComment', 'removeComment'];
const AUTHOR_METHODS = ['edit', 'remove'];

/** An entity may have this many entries in one index. */
const MAX_INDEXED_WORDS = 1_000;
const MAX_LISTED_COMMENTS = 500;

interface Comment {
  authorId: string;
  body: string;
  createdAt: Date;
}

/** The key is the slug. */
export class Article extends StateMachine {
  static readonly entities = 'articles';

  static override readonly access: AccessRule<Article> = (caller, slug, article, { method }) => {
    if (VISITOR_METHODS.includes(method)) return true;
    if (USER_METHODS.includes(method)) return ref.exists(User, caller.id);
    // Slugs are public, so the call of a missing article may continue, and fail with `NotFound`.
    if (AUTHOR_METHODS.includes(method)) return caller.id === article.authorId || !ref.exists(Article, slug);
    return false;
  };

  private content: schemas.Content = { title: '', description: '', body: '', tagList: [] };
  private authorId = '';
  private createdAt = new Date(0);
  private updatedAt = new Date(0);
  private comments = table<number, Comment>();
  private lastCommentId = 0;

  @index({ countPrefix: 0 }) byDate() {
    return { key: this.createdAt };
  }

  @index({ countPrefix: 1 }) byAuthor() {
    return { key: [this.authorId, this.createdAt] as const };
  }

  @index({ countPrefix: 1 }) byTag() {
    return { keys: this.content.tagList.map((tag) => [tag, this.createdAt] as const) };
  }

  @index({ countPrefix: 2 }) byAuthorAndTag() {
    return { keys: this.content.tagList.map((tag) => [this.authorId, tag, this.createdAt] as const) };
  }

  @index byWord() {
    const { body, title } = this.content;
    const stems = toStems(`${title} ${body}`).slice(0, MAX_INDEXED_WORDS);
    return { keys: stems.map((stem) => [stem, this.createdAt] as const) };
  }

  /** Clients call `Site.publish`, which chooses the slug. */
  @cmd({ creates: true, internal: true }) create(content: schemas.Content): ArticleView {
    if (this.authorId !== '') throw new Error(`the slug ${this.key} is taken; publish the article again`);
    this.authorId = this.context.principal.id;
    this.createdAt = new Date(this.context.time);
    this.declareOwner(this.authorId);
    return this.edit(content);
  }

  @cmd({ input: schemas.edits }) edit(edits: Partial<schemas.Content>): ArticleView {
    this.content = { ...this.content, ...edits };
    this.updatedAt = new Date(this.context.time);
    return this.read();
  }

  @cmd remove(): void {
    this.removeFavorites();
    this.destroy();
  }

  @qry read(): ArticleView {
    return { ...this.summarize(), body: this.content.body };
  }

  @qry summarize(): ArticleSummary {
    const viewerId = this.context.principal.id;
    return {
      slug: this.key,
      title: this.content.title,
      description: this.content.description,
      tagList: this.content.tagList,
      createdAt: this.createdAt,
      updatedAt: this.updatedAt,
      author: getProfile(this.authorId, viewerId),
      favorited: ref.exists(Favorite, toFavoriteKey(this.key, viewerId)),
      favoritesCount: ref.asSystem(Favorite).byArticle.count(this.key),
    };
  }

  @qry getTags(): string[] {
    return this.content.tagList;
  }

  @cmd favorite(): ArticleView {
    const key = toFavoriteKey(this.key, this.context.principal.id);
    ref.asSystem(Favorite, key).create(this.key, this.createdAt);
    return this.read();
  }

  @cmd unfavorite(): ArticleView {
    const key = toFavoriteKey(this.key, this.context.principal.id);
    if (ref.exists(Favorite, key)) ref.asSystem(Favorite, key).remove();
    return this.read();
  }

  @cmd({ input: schemas.comment }) addComment(draft: { body: string }): CommentView {
    const { principal, time } = this.context;
    const comment = { authorId: principal.id, body: draft.body, createdAt: new Date(time) };
    this.lastCommentId += 1;
    this.comments.set(this.lastCommentId, comment);
    return this.toCommentView(this.lastCommentId, comment);
  }

  @cmd removeComment(id: number): void {
    const comment = this.comments.get(id);
    if (!comment) throw new Refusal('comment-not-found', `the article has no comment ${id}`);
    if (comment.authorId !== this.context.principal.id) {
      throw new Refusal('comment-forbidden', `comment ${id} has another author`);
    }
    this.comments.delete(id);
  }

  @qry listComments(): CommentView[] {
    const rows = this.comments.range({ limit: MAX_LISTED_COMMENTS });
    return rows.map(({ key, value }) => this.toCommentView(key, value));
  }

  override beforeErasure(): void {
    this.removeFavorites();
  }

  /** Works in the background, because an article may have more favourites than one command can change. */
  private removeFavorites(): void {
    this.sendEach(Favorite, { index: 'byArticle', prefix: this.key }).remove();
  }

  private toCommentView(id: number, { authorId, body, createdAt }: Comment): CommentView {
    const author = getProfile(authorId, this.context.principal.id);
    return { id, body, createdAt, updatedAt: createdAt, author };
  }
}
