import { event, rpc, RpcService, sub } from 'decoraft';

export interface Note {
  readonly id: number;
  readonly author: string;
  readonly body?: Uint8Array;
}

/** The service of `echo.proto`, and an event. */
export class Echo extends RpcService {
  static readonly service = 'echo';

  @sub({ roles: ['*'] }) onNote = event<(room: string) => Note>();

  @rpc reflect(note: Note): Note {
    return note;
  }

  @rpc async *repeat(note: Note, count: number): AsyncGenerator<Note> {
    for (let id = 0; id < count; id++) yield { ...note, id };
  }
}
