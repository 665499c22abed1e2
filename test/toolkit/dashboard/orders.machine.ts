import { cmd, createDashboard, type Dashboard, qry, StateMachine } from 'decoraft';

interface Order {
  readonly id: string;
  readonly placedAtMs: number;
}

const dashboard: Dashboard<Orders> = createDashboard<Orders>({
  title: 'Orders',
  metrics: { open: { name: 'shop_open_orders', help: 'Orders that wait.', title: 'Open' } },
  async *survey(orders, nowMs) {
    for (const { id, placedAtMs } of await orders.listOpen()) {
      const isLate = nowMs - placedAtMs > 60_000;
      const problems = isLate ? [{ tone: 'warn', message: 'Not shipped for a minute' } as const] : [];
      yield { name: id, values: { open: 1 }, problems };
    }
  },
  async page(orders, { after = '', path: [id] }) {
    const open = await orders.listOpen();
    if (id === undefined) {
      const rest = open.filter((order) => order.id > after);
      const rows = rest.map((order) => ({ key: order.id, path: [order.id], values: { ...order } }));
      return {
        table: { columns: { id: { title: 'Order' }, placedAtMs: { title: 'Placed', type: 'time' } }, rows },
      };
    }
    const order = open.find((each) => each.id === id);
    if (!order) return undefined;
    return {
      facts: [{ title: 'Placed', type: 'time', value: order.placedAtMs }],
      actions: [{ name: 'ship', title: 'Ship', command: ['ship', id] }],
    };
  },
});

export class Orders extends StateMachine {
  static readonly dashboard = dashboard;

  private readonly open = new Map<string, Order>();

  @cmd place(id: string): void {
    this.open.set(id, { id, placedAtMs: this.context.time });
  }

  @cmd ship(id: string): boolean {
    return this.open.delete(id);
  }

  @qry listOpen(): readonly Order[] {
    return [...this.open.values()].toSorted((left, right) => (left.id < right.id ? -1 : 1));
  }
}
