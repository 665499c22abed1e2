export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  readonly body: unknown;
}

export interface ServerEvent {
  readonly id?: string;
  readonly event?: string;
  readonly data?: unknown;
}

export const STREAM = { accept: 'text/event-stream' };

export function createRequest(url: string, body?: unknown, headers: Record<string, string> = {}): Request {
  if (body === undefined) return new Request(url, { headers });
  return new Request(url, {
    method: 'POST',
    body: typeof body === 'string' ? body : JSON.stringify(body),
    headers: { 'content-type': 'application/json', ...headers },
  });
}

export async function readReply(responding: Promise<Response>): Promise<Reply> {
  const response = await responding;
  return { status: response.status, headers: response.headers, body: await response.json() };
}

/** Collects the events of a response in the background. */
export class EventReader {
  readonly events: ServerEvent[] = [];
  hasEnded = false;
  readonly #reader: ReadableStreamDefaultReader<string>;

  constructor({ body }: Response) {
    this.#reader = body!.pipeThrough(new TextDecoderStream()).getReader();
    void this.#read().catch(() => undefined);
  }

  get values(): unknown[] {
    return this.events.filter((each) => 'data' in each && !each.event).map(({ data }) => data);
  }

  get lastId(): string {
    return this.events.findLast(({ id }) => id)!.id!;
  }

  close(): Promise<void> {
    return this.#reader.cancel();
  }

  async #read(): Promise<void> {
    let rest = '';
    for (let read = await this.#reader.read(); !read.done; read = await this.#reader.read()) {
      const blocks = (rest + read.value).split('\n\n');
      rest = blocks.pop()!;
      for (const block of blocks.filter((each) => each !== ':')) {
        const fields = Array.from(block.matchAll(/^(\w+): (.*)$/gm), ([, name, text]) => [
          name,
          name === 'data' ? JSON.parse(text!) : text,
        ]);
        this.events.push(Object.fromEntries(fields));
      }
    }
    this.hasEnded = true;
  }
}
