import { cmd, event, index, type PageRequest, qry, ref, StateMachine, sub, table } from 'decoraft';

export class Post extends StateMachine {
  static readonly entities = 'posts';
  static override readonly access = 'owner';
  private title = '';
  private draft = '';
  private comments = table<number, string>();

  @index({ public: true }) byTitle() {
    return { key: this.title };
  }

  @index({ access: 'everybody' }) byDraft() {
    return { key: this.draft };
  }

  @cmd write(title: string, draft: string): void {
    this.title = title;
    this.draft = draft;
    this.comments.set(this.comments.size, 'first');
  }

  @qry({ public: true }) getTitle(): string {
    return this.title;
  }

  @qry({ public: true }) listComments(request: PageRequest) {
    return this.comments.page(request);
  }

  @qry getDraft(): string {
    return this.draft;
  }
}

/** Open to all users, and therefore to no visitor. */
export class Wiki extends StateMachine {
  static readonly entities = 'wikis';
  static override readonly roles = ['*'];
  static override readonly access = 'everybody';

  @qry read(): string {
    return 'for users';
  }
}

/** Its rule would admit every caller. */
export class Forum extends StateMachine {
  static readonly entities = 'forums';
  static override readonly access = () => true;

  @qry read(): string {
    return 'for users';
  }
}

type Source = 'title' | 'titles' | 'draft' | 'drafts' | 'wiki' | 'forum' | 'asSystem';

export class Blog extends StateMachine {
  static readonly singleton = 'blog';
  static override readonly roles = ['*'];
  private motto = 'hello';

  @sub onChanged = event<() => string>();

  @cmd setMotto(motto: string): void {
    this.motto = motto;
  }

  @qry({ public: true }) getMotto(): string {
    return this.motto;
  }

  @qry({ public: true }) getCaller() {
    return this.context.principal;
  }

  @qry({ public: true }) print(bytes: number): string {
    return 'x'.repeat(bytes);
  }

  @qry({ public: true }) quote(source: Source): string {
    const range = { limit: 1 };
    if (source === 'title') return ref(Post, 'ada').getTitle();
    if (source === 'titles') return ref(Post).byTitle(range).items[0]!.key;
    if (source === 'draft') return ref(Post, 'ada').getDraft();
    if (source === 'drafts') return ref(Post).byDraft(range).items[0]!.key;
    if (source === 'wiki') return ref(Wiki, 'home').read();
    if (source === 'forum') return ref(Forum, 'home').read();
    return ref.asSystem(Post, 'ada').getDraft();
  }

  @qry getStatistics(): string {
    return 'for users';
  }
}
