import { qry } from 'decoraft';
import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
import type { Tools } from './tools.service.js';

const HOUR_MS = 3_600_000;
const MAX_TURNS = 10;
const MAX_TICKETS = 1_000;

/** Reads one ticket. It declares no `access`, so users reach it only through their agents. */
export class Reader extends Workflow {
  static readonly entities = 'readers';
  static override readonly retentionMs = HOUR_MS;

  @workflow *run(ticket: number, topic: string): Steps<boolean> {
    const tools = this.service<Tools>('tools');
    return yield* tools.isAbout(yield* tools.fetchTicket(ticket), topic);
  }
}

/** Writes a daily report on support tickets. Its ID is that of its user, who can so have only one. */
export class Agent extends Workflow {
  static readonly entities = 'agents';
  static override readonly access = 'owner';

  private notes: string[] = [];
  private draft: { id: string; text: string } | undefined = undefined;

  @workflow *run(topic: string): Steps<void> {
    if (topic.length > 100) throw new Error('a topic may have at most 100 characters');
    let hasRead = false;
    // The output of a model is not trusted, so the code limits the work of each day.
    for (let turn = 0; turn < MAX_TURNS; turn++) {
      const call = yield* this.service<Tools>('tools').chooseTool(topic, this.notes);
      if (call.tool === 'finish') break;
      if (call.tool === 'publish') this.notes.push(yield* this.publish(call.text));
      else this.notes.push(hasRead ? 'already read' : yield* this.read(topic));
      hasRead ||= call.tool === 'read';
    }
    yield* this.sleep(24 * HOUR_MS);
    return yield* this.continueAsNew(topic);
  }

  @qry progress() {
    return { notes: this.notes, draft: this.draft };
  }

  @signal decide(draftId: string, isApproved: boolean) {
    if (draftId !== this.draft?.id) throw new Error('this draft is not waiting for a decision');
    return { draftId, isApproved };
  }

  private *read(topic: string): Steps<string> {
    const tickets = yield* this.service<Tools>('tools').listTickets(MAX_TICKETS);
    const readers = tickets.map((ticket) => this.asSystem.child(Reader).run(ticket, topic));
    const matches = yield* this.all(readers, { limit: 50 });
    return `${matches.filter(Boolean).length} of ${tickets.length} tickets`;
  }

  private *publish(text: string): Steps<string> {
    const id = this.context.randomUUID();
    this.draft = { id, text };
    const first = yield* this.race({ decision: this.awaitDecision(id), deadline: this.sleep(HOUR_MS) });
    this.draft = undefined;
    if (first.name === 'deadline') return 'not approved in time';
    if (!first.value) return 'rejected';
    yield* this.service<Tools>('tools').publish(text);
    return 'published';
  }

  /** A double click can leave a second signal behind, which must not approve the next draft. */
  private *awaitDecision(id: string): Steps<boolean> {
    for (;;) {
      const { draftId, isApproved } = yield* this.receive(this.decide);
      if (draftId === id) return isApproved;
    }
  }
}
