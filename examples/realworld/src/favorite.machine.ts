import { cmd, index, StateMachine } from 'decoraft';

/**
 * Links a user to an article. Both can have any number of links, so each link is an entity.
 * The class declares no `access`: users reach it only through `Article` and `Site`.
 */
export class Favorite extends StateMachine {
  static readonly entities = 'favorites';

  private slug = '';
  private userId = '';
  private articleCreatedAt = new Date(0);

  @index({ countPrefix: 1 }) byArticle() {
    return { key: this.slug };
  }

  @index({ countPrefix: 1 }) byUser() {
    return { key: [this.userId, this.articleCreatedAt] as const, value: { slug: this.slug } };
  }

  @cmd({ creates: true, internal: true }) create(slug: string, articleCreatedAt: Date): void {
    this.slug = slug;
    this.userId = this.context.principal.id;
    this.articleCreatedAt = articleCreatedAt;
    this.declareOwner(this.userId);
  }

  @cmd({ internal: true }) remove(): void {
    this.destroy();
  }
}

/** Each pair has one key, so a second click on the button adds no second favourite. */
export function toFavoriteKey(slug: string, userId: string): string {
  return `${slug}/${userId}`;
}
