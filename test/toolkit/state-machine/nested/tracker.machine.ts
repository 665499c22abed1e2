import { type AccessRule, cmd, index, qry, ref, StateMachine } from 'decoraft';

export class Crew extends StateMachine {
  static override readonly access: AccessRule<Crew> = (caller, _key, crew) => crew.has(caller.id);
  private members = new Set<string>();

  @cmd admit(id: string): void {
    this.members.add(id);
  }

  @qry has(id: string): boolean {
    return this.members.has(id);
  }

  @qry titles(): string[] {
    return this.listKeys().map((key) => ref(Ticket, 'tickets', key).read().title);
  }

  @qry visibleTitles(): string[] {
    return this.listKeys().flatMap((key) => {
      try {
        return ref(Ticket, 'tickets', key).read().title;
      } catch {
        return [];
      }
    });
  }

  /** Changes the values that it receives. */
  @qry labelsWithCaller(): string[] {
    return this.listKeys().map((key) => {
      const { labels } = ref(Ticket, 'tickets', key).read();
      labels.push(this.context.principal.id);
      return labels.join();
    });
  }

  @qry descend(levels: number): number {
    return levels === 0 ? 0 : 1 + ref.asSystem(Crew, 'crews', this.key).descend(levels - 1);
  }

  @qry readTickets(count: number): number {
    for (let at = 0; at < count; at++) ref.asSystem(Ticket, 'tickets', `${this.key}/${at}`).read();
    return count;
  }

  private listKeys(): string[] {
    const { items } = ref.asSystem(Ticket, 'tickets').byCrew({ prefix: [this.key], limit: 50 });
    return items.map(({ entity }) => entity);
  }
}

const getCrew = (ticket: string): string => ticket.split('/')[0]!;

export class Ticket extends StateMachine {
  static override readonly access: AccessRule<Ticket> = ({ id }, key, ticket) => ticket.admits(id, key);
  private title = '';
  private hiddenFrom = '';

  @index byCrew() {
    return { key: [getCrew(this.key)] as const };
  }

  @cmd edit(title: string): void {
    this.title = title;
  }

  @cmd hideFrom(id: string): void {
    this.hiddenFrom = id;
  }

  @qry admits(id: string, key: string): boolean {
    return id !== this.hiddenFrom && ref(Crew, 'crews', getCrew(key)).has(id);
  }

  @qry read(): { title: string; labels: string[] } {
    return { title: this.title.trim(), labels: ['open'] };
  }
}
