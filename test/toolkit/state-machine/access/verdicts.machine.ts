import { cmd, event, index, qry, ref, StateMachine, sub } from 'decoraft';

export class Roster extends StateMachine {
  private members: string[] = [];

  @cmd set(members: string[]): void {
    this.members = members;
  }
  @qry hasCaller(): boolean {
    return this.members.includes(this.context.principal.id);
  }
  @qry assertCaller(): boolean {
    if (!this.hasCaller()) throw new Error(`the members are ${this.members.join()}`);
    return true;
  }
}

/** The test gives each subclass its own `roles` and `access`. */
export class Dossier extends StateMachine {
  private writes = 0;

  @sub onWritten = event<() => number>();
  @sub({ roles: ['staff'] }) onWrittenForStaff = event<() => number>();

  @cmd write(): void {
    this.writes++;
    this.onWritten().notify(this.writes);
    this.onWrittenForStaff().notify(this.writes);
  }
  @cmd({ roles: ['staff'] }) writeForStaff(): void {
    this.write();
  }
  @qry read(): number {
    return this.writes;
  }
  @qry({ roles: ['staff'] }) readForStaff(): number {
    return this.writes;
  }
}

export class Payslip extends StateMachine {
  @index({ countPrefix: 1 }) closed() {
    return { key: this.key };
  }
  @index({ countPrefix: 1, roles: ['staff'] }) rolesAlone() {
    return { key: this.key };
  }
  @index({ countPrefix: 1, access: 'everybody' }) open() {
    return { key: this.key };
  }
  @index({ countPrefix: 1, access: 'everybody', roles: ['staff'] }) forStaff() {
    return { key: this.key };
  }
  @index({ countPrefix: 1, access: 'owner' }) forOwner() {
    return { key: this.key };
  }
  @index({ countPrefix: 1, access: () => ref(Roster, 'rosters', 'ada').hasCaller() }) forMembers() {
    return { key: this.key };
  }
}

export type PayslipIndex = 'closed' | 'forMembers' | 'forOwner' | 'forStaff' | 'open' | 'rolesAlone';

/** Passes the calls of any user on, with the checked `ref`. */
export class Porter extends StateMachine {
  static override readonly roles = ['*'];

  @qry read(machine: string, method: 'read' | 'readForStaff'): number {
    return ref(Dossier, machine, 'ada')[method]();
  }
  @cmd write(machine: string, method: 'write' | 'writeForStaff'): void {
    ref(Dossier, machine, 'ada')[method]();
  }
  @qry list(name: PayslipIndex): number {
    return ref(Payslip, 'payslips')[name]({ prefix: 'ada', limit: 1 }).items.length;
  }
  @cmd count(name: PayslipIndex): number {
    return ref(Payslip, 'payslips')[name].count('ada');
  }
}
