import { cmd, index, qry, ref, StateMachine, table } from 'decoraft';

export class Meeting extends StateMachine {
  private room = 0n;
  private start: Date | null = null;
  private history = table<[room: bigint, start: Date | null], number, 'start'>({
    indexes: { start: { key: (_version, [, start]) => start, unique: true } },
  });
  private starts = table<Date | null, bigint>();

  @index({ unique: true, countPrefix: 2 }) byRoom() {
    return { key: [this.room, this.start] as const };
  }

  @index({ access: (_caller, [start]) => start === null }) byStart() {
    return { key: this.start };
  }

  @cmd book(room: bigint, start: Date | null): void {
    this.room = room;
    this.start = start;
    this.history.set([room, start], this.history.size);
    this.starts.set(start, room);
  }

  /** Returns the times in the keys of a table and an index, and then changes these keys. */
  @qry scribble(): (number | undefined)[] {
    const rows = this.starts.range({ limit: 9 });
    const { items } = ref(Meeting, 'meetings').byRoom({ limit: 9 });
    const dates = [...rows.map(({ key }) => key), ...items.map(({ key }) => key[1])];
    const times = dates.map((date) => date?.getTime());
    for (const date of dates) date?.setTime(0);
    return times;
  }
}
