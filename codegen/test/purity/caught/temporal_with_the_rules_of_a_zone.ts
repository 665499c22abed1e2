// expect: impure-locale at line 20
// expect: impure-locale at line 21
// expect: impure-locale at line 22
// expect: impure-locale at line 23
// expect: impure-locale at line 24
// expect: impure-locale at line 25
// expect: impure-locale at line 26
// expect: impure-locale at line 27
// expect: impure-locale at line 28
// expect: impure-locale at line 29
// expect: impure-locale at line 30
// expect: impure-clock at line 16
import { cmd, StateMachine } from 'decoraft';

export class ZoneRules extends StateMachine {
  private texts = [Temporal.Now.instant().toString()];

  @cmd book(begin: Date, zone: string): void {
    const day = Temporal.PlainDate.from('2030-01-15');
    this.texts.push(String(begin.toTemporalInstant().toZonedDateTimeISO(zone).hour));
    this.texts.push(begin.toTemporalInstant().toString({ timeZone: 'America/Vancouver' }));
    this.texts.push(day.toZonedDateTime({ timeZone: zone }).toString());
    this.texts.push(day.toZonedDateTime('UTC').withTimeZone('Japan').toString());
    this.texts.push(day.withCalendar('chinese').monthCode);
    this.texts.push(Temporal.ZonedDateTime.from(zone).toString());
    this.texts.push(Temporal.ZonedDateTime.from('2030-01-15T12:00[Europe/Berlin]').toString());
    this.texts.push(new Temporal.ZonedDateTime(0n, zone).toString());
    this.texts.push(Temporal.Now.plainDateISO(zone).toString());
    this.texts.push(String(Temporal.Duration.from('P1D').total({ unit: 'hours', relativeTo: zone })));
    this.texts.push(day.toLocaleString());
  }
}
