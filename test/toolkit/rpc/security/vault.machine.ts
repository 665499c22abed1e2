import { cmd, event, type Principal, qry, StateMachine, sub } from 'decoraft';

export class Vault extends StateMachine {
  static override readonly roles = ['user'];

  private readonly writes: { text: string; by: Principal }[] = [];

  @sub onWritten = event<(key: string) => string>();
  @sub({ roles: ['editor'] }) onPublished = event<() => string>();

  // decoraft-allow deferred-command-public: tests call it in both ways
  @cmd write(key: string, text: string): string {
    this.writes.push({ text, by: this.context.principal });
    this.onWritten(key).notify(text);
    return this.context.principal.id;
  }

  @cmd writeLater(delayMs: number, text: string): void {
    this.schedule(delayMs, 'write', 'timers', text);
  }

  @cmd({ roles: ['editor'] }) publish(text: string): string {
    this.onPublished().notify(text);
    return this.write('published', text);
  }

  @qry history(): string[] {
    return this.writes.map(({ by, text }) => `${by.id} (${by.roles.join()}): ${text}`);
  }

  @qry({ roles: ['editor'] }) count(): number {
    return this.writes.length;
  }

  override sessionEnded(): void {
    this.write('sessions', 'left');
  }
}
