import { cmd, qry, StateMachine } from 'decoraft';

const GRACE = Temporal.Duration.from({ days: 3 });
const toDay = (day: Temporal.PlainDateLike): Temporal.PlainDate => Temporal.PlainDate.from(day);

export class FixedZones extends StateMachine {
  private texts: string[] = [];
  private begin = new Date(0);

  @cmd book(text: string): void {
    const day = toDay(text).add(GRACE.add(GRACE));
    const start = day.toZonedDateTime({ timeZone: 'UTC', plainTime: text });
    this.texts.push(start.withTimeZone('+02:00').until(start).round('hours').toString());
    this.texts.push(Temporal.ZonedDateTime.from('2030-01-15T12:00[UTC]').toString());
    this.texts.push(
      Temporal.Instant.from(text).toZonedDateTimeISO(start).toString({ smallestUnit: 'second' }),
    );
    this.texts.push(
      Temporal.Now.plainDateISO().toString(),
      Temporal.Now.zonedDateTimeISO('Etc/UTC').toString(),
    );
    this.texts.push(String(GRACE.total({ unit: 'hours', relativeTo: day })));
  }

  @qry getEnd(): string {
    return this.begin.toTemporalInstant().add({ hours: 1 }).toString();
  }
}
