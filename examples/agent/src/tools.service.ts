import { rpc, RpcService } from 'decoraft';

export type ToolCall = { tool: 'read' } | { tool: 'publish'; text: string } | { tool: 'finish' };

/** Stands in for a language model and a help desk, so that the example needs no account. */
export class Tools extends RpcService {
  static readonly service = 'tools';

  @rpc async chooseTool(topic: string, notes: string[]): Promise<ToolCall> {
    if (notes.length === 0) return { tool: 'read' };
    if (notes.length === 1) return { tool: 'publish', text: `${notes[0]} are about ${topic}.` };
    return { tool: 'finish' };
  }

  @rpc async listTickets(limit: number): Promise<number[]> {
    return Array.from({ length: limit }, (_, ticket) => ticket);
  }

  @rpc async fetchTicket(ticket: number): Promise<string> {
    return ticket % 8 === 0 ? 'How long do refunds take?' : 'I cannot sign in.';
  }

  @rpc async isAbout(text: string, topic: string): Promise<boolean> {
    return text.includes(topic);
  }

  @rpc async publish(text: string): Promise<void> {
    console.log(`Published: ${text}`);
  }
}
