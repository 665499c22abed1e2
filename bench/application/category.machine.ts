import { qry, ref, StateMachine } from 'decoraft';
import { Listing, Member } from './market.machine.js';

export class Category extends StateMachine {
  static readonly entities = 'categories';

  /** Joins the 20 cheapest listings with the names of their sellers. */
  @qry listCheapest(): { title: string; name: string }[] {
    const { items } = ref(Listing).byCategory({ prefix: [this.key], limit: 20 });
    return items.map(({ value }) => ({
      title: value.title,
      name: ref(Member, value.seller).getProfile().name,
    }));
  }
}
