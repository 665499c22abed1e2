import { type AccessRule, cmd, index, qry, ref, Secret, StateMachine, table } from 'decoraft';
import * as api from './types.js';
import { toStems } from './words.js';

/** The key is the ID of the user. */
export class User extends StateMachine {
  static override readonly access = 'owner';
  private account: api.Account = { email: '', username: '', bio: null, image: null };
  private passwordHash = new Secret('');
  private followed = new Set<string>();

  @index({ unique: true }) email() {
    return { key: this.account.email, value: this.passwordHash };
  }
  @index({ unique: true }) username() {
    return { key: this.account.username };
  }
  @cmd({ roles: [] }) save(settings: api.Settings, passwordHash?: Secret): void {
    Object.assign(this.account, settings);
    this.passwordHash = passwordHash ?? this.passwordHash;
  }
  @cmd follow(username: string, isOn: boolean): api.Profile {
    const id = findUser(username) ?? api.refuse('Missing', 'no such user');
    if (isOn) this.followed.add(id);
    else this.followed.delete(id);
    if (this.followed.size > 500) api.refuse('Forbidden', 'you follow too many users');
    return getProfile(id, this.key);
  }
  @qry read(): api.Account {
    return this.account;
  }
  @qry isFollowing(id: string): boolean {
    return this.followed.has(id);
  }
  @qry({ input: api.page }) feed(page: api.Page): api.ArticleList {
    return listArticles('#', [...this.followed], page);
  }
}

/** The key is the slug. Every user may read an article, but only its author may change it. */
export class Article extends StateMachine {
  static override readonly access: AccessRule<Article> = (caller, _slug, { post }, { method }) =>
    !post || post.authorId === caller.id || !['publish', 'edit', 'remove'].includes(method);
  private post: api.Post | undefined;
  private remarks = table<number, api.Comment>();
  private lastCommentId = 0;

  @index({ countPrefix: 2 }) lists(): api.Listing {
    if (!this.post) return undefined;
    const { authorId, createdAt, tagList } = this.post;
    const lists = ['', ...tagList].flatMap((tag) => ['', authorId].map((id) => [`#${tag}`, id]));
    return { keys: lists.map(([kind, name]) => [kind!, name!, +createdAt]), value: tagList };
  }
  @index({ countPrefix: 2 }) words(): api.Listing {
    if (!this.post) return undefined;
    const { body, createdAt, title } = this.post;
    return { keys: toStems(`${title} ${body}`).map((stem) => ['word', stem, +createdAt]), value: [] };
  }
  @cmd({ input: api.draft }) publish(draft: api.Draft): void {
    if (this.key.includes(' ') || ref.exists(Article, 'articles', this.key)) throw new Error('bad slug');
    if (ref.asSystem(Fan, 'fans').lists.count(['article', this.key]) > 0) throw new Error('slug in use');
    const now = new Date(this.context.time);
    this.post = { ...draft, authorId: this.context.principal.id, createdAt: now, updatedAt: now };
  }
  @cmd({ input: api.edits }) edit(edits: api.Edits): void {
    Object.assign(this.getPost(), edits, { updatedAt: new Date(this.context.time) });
  }
  @cmd remove(): void {
    this.sendEach(Fan, 'fans', { index: 'lists', prefix: ['article', this.key] }).mark(false);
    this.destroy();
  }
  @cmd favorite(isOn: boolean): void {
    this.getPost();
    ref.asSystem(Fan, 'fans', `${this.key} ${this.context.principal.id}`).mark(isOn);
  }
  @cmd({ input: api.commentText }) comment(body: string): api.CommentView {
    this.getPost();
    const comment = { authorId: this.context.principal.id, body, createdAt: new Date(this.context.time) };
    this.remarks.set(++this.lastCommentId, comment);
    return withAuthor({ ...comment, id: this.lastCommentId }, comment.authorId);
  }
  @cmd uncomment(id: number): void {
    const { authorId } = this.remarks.get(id) ?? api.refuse('Missing', 'no such comment');
    if (authorId !== this.context.principal.id) api.refuse('Forbidden', 'the comment is not yours');
    this.remarks.delete(id);
  }
  @qry comments(): api.CommentView[] {
    this.getPost();
    const rows = this.remarks.range({ limit: 500 });
    return rows.map(({ key, value }) => withAuthor({ ...value, id: key }, this.context.principal.id));
  }
  @qry read(): api.ArticleView | undefined {
    const viewer = this.context.principal.id;
    const favorited = ref.exists(Fan, 'fans', `${this.key} ${viewer}`);
    const favoritesCount = ref.asSystem(Fan, 'fans').lists.count(['article', this.key]);
    return this.post && withAuthor({ ...this.post, slug: this.key, favorited, favoritesCount }, viewer);
  }
  private getPost(): api.Post {
    return this.post ?? api.refuse('Missing', 'no such article');
  }
}

/** Links an article and a user. The key is the slug, a space, and the ID of the user. */
export class Fan extends StateMachine {
  private since = 0;

  @index({ countPrefix: 2 }) lists(): api.Listing {
    const [slug = '', id = ''] = this.key.split(' ');
    const ofArticle: api.ListKey = ['article', slug, 0];
    return { keys: [ofArticle, ['favorited', id, this.since]], value: [] };
  }
  @cmd({ internal: true }) mark(isOn: boolean): void {
    if (isOn) this.since ||= this.context.time;
    else this.destroy();
  }
}

/** Has no data. Its queries join the entities. */
export class Site extends StateMachine {
  @qry({ roles: ['*'] }) profile(username: string): api.Profile {
    return getProfile(findUser(username) ?? api.refuse('Missing', 'no such user'), this.context.principal.id);
  }
  @qry({ roles: ['*'], input: api.page }) list(page: api.Page, by: api.Filter, username?: string) {
    return listArticles(by, [username ? (findUser(username) ?? 'unknown') : ''], page);
  }
  @qry({ roles: ['*'], input: api.page }) search(page: api.Page, word: string) {
    return listArticles('word', toStems(word).slice(0, 1), page);
  }
  /** Returns the tags of the 100 newest articles, the most used first. */
  @qry({ roles: ['*'] }) tags(): string[] {
    const { lists } = ref.asSystem(Article, 'articles');
    const tags = lists({ prefix: ['#', ''], reverse: true, limit: 100 }).items.flatMap(({ value }) => value);
    return [...new Set(tags)].toSorted((a, b) => lists.count([`#${b}`, '']) - lists.count([`#${a}`, '']));
  }
}

function listArticles(kind: string, names: string[], { limit, offset }: api.Page): api.ArticleList {
  const { lists, words } = ref.asSystem(Article, 'articles');
  const list = { favorited: ref.asSystem(Fan, 'fans').lists, word: words }[kind] ?? lists;
  const range = { reverse: true, limit: offset + limit, count: true };
  const pages = names.map((name) => list({ ...range, prefix: [kind, name] }));
  const entries = pages.flatMap(({ items }) => items).toSorted((a, b) => b.key[2] - a.key[2]);
  const slugs = entries.slice(offset, offset + limit).map(({ entity }) => entity.split(' ')[0]!);
  const articles = slugs.flatMap((slug) => ref(Article, 'articles', slug).read() ?? []);
  // A removed article loses its fans in the background. Do not count it as a favourite meanwhile.
  const removedCount = slugs.length - articles.length;
  return { articles, articlesCount: pages.reduce((sum, { count = 0 }) => sum + count, 0) - removedCount };
}

function findUser(username: string): string | undefined {
  return ref.asSystem(User, 'users').username({ prefix: username, limit: 1 }).items[0]?.entity;
}

function getProfile(id: string, viewer: string): api.Profile {
  const { bio, image, username } = ref.asSystem(User, 'users', id).read();
  return { username, bio, image, following: ref(User, 'users', viewer).isFollowing(id) };
}

function withAuthor<Item extends { authorId: string }>({ authorId, ...item }: Item, viewer: string) {
  return { ...item, author: getProfile(authorId, viewer) };
}
