/** A marketplace, modelled as the guides advise. `sql-market.mjs` is the same application in SQL. */
import { cmd, index, type IndexEntry, qry, ref, StateMachine, table } from 'decoraft';

export interface Profile {
  name: string;
  credits: number;
}

export interface Payment {
  partner: string;
  credits: number;
}

export class Member extends StateMachine {
  static readonly entities = 'members';
  private profile: Profile = { name: '', credits: 0 };
  private payments = table<number, Payment>();

  @cmd register(profile: Profile): void {
    this.profile = profile;
  }

  @cmd pay(payee: string, credits: number): void {
    this.addPayment({ partner: payee, credits: -credits });
    ref(Member, payee).addPayment({ partner: this.key, credits });
  }

  @cmd({ internal: true }) addPayment(payment: Payment): void {
    this.profile.credits += payment.credits;
    if (this.profile.credits < 0) throw new Error(`${this.key} has too few credits`);
    this.payments.set(this.payments.size, payment);
  }

  @qry getProfile(): Profile {
    return this.profile;
  }

  @qry listPayments(): Payment[] {
    return this.payments.range({ limit: 100 }).map(({ value }) => value);
  }
}

export interface Offer {
  category: string;
  seller: string;
  price: number;
  title: string;
  description: string;
}

export class Listing extends StateMachine {
  static readonly entities = 'listings';
  private offer: Offer = { category: '', seller: '', price: 0, title: '', description: '' };

  @index byCategory(): IndexEntry<[string, number], { title: string; seller: string }> {
    const { category, price, seller, title } = this.offer;
    return { key: [category, price], value: { title, seller } };
  }

  @index bySeller(): IndexEntry<[string, number], string> {
    const { price, seller, title } = this.offer;
    return { key: [seller, price], value: title };
  }

  @cmd publish(offer: Offer): void {
    this.offer = offer;
  }

  @cmd setPrice(price: number): void {
    this.offer.price = price;
  }
}

export interface Review {
  reviewer: string;
  text: string;
}

export class Brand extends StateMachine {
  static readonly entities = 'brands';
  private reviews = table<number, Review, 'reviewer'>({ indexes: { reviewer: ({ reviewer }) => reviewer } });

  @cmd addReviews(reviews: Review[]): void {
    for (const review of reviews) this.reviews.set(this.reviews.size, review);
  }

  @qry listReviews(): Review[] {
    return this.reviews.range({ reverse: true, limit: 50 }).map(({ value }) => value);
  }
}

export interface Product {
  number: number;
  label: string;
  price: number;
  units: number;
}

export class Outlet extends StateMachine {
  static readonly entities = 'outlets';
  private products = table<number, Product>();
  private sales = table<number, { buyer: string; total: number }>();
  private soldPrices = table<[sale: number, product: number], number>();

  @cmd addProducts(products: Product[]): void {
    for (const product of products) this.products.set(product.number, product);
  }

  /** Sells one unit of each product, and returns the total price. */
  @cmd sell(buyer: string, numbers: number[]): number {
    const sale = this.sales.size;
    const products = numbers.flatMap((number) => this.products.get(number) ?? []);
    for (const product of products) {
      if (product.units === 0) throw new Error(`product ${product.number} is sold out`);
      this.products.set(product.number, { ...product, units: product.units - 1 });
      this.soldPrices.set([sale, product.number], product.price);
    }
    const total = products.reduce((sum, { price }) => sum + price, 0);
    this.sales.set(sale, { buyer, total });
    return total;
  }

  /** Counts the units of 1,000 products. */
  @qry countUnits(firstNumber: number): number {
    const rows = this.products.range({ min: firstNumber, limit: 1_000 });
    return rows.reduce((sum, { value }) => sum + value.units, 0);
  }

  @qry listSoldPrices(): number[] {
    return this.soldPrices.range({ limit: 100 }).map(({ value }) => value);
  }
}

export interface Wish {
  position: number;
  label: string;
  quantity: number;
}

/** A document: all wishes are in one field. */
export class WishList extends StateMachine {
  static readonly entities = 'wishLists';
  private wishes: Wish[] = [];

  @cmd addWishes(wishes: Wish[]): void {
    this.wishes.push(...wishes);
  }

  @cmd setQuantity(position: number, quantity: number): void {
    const wish = this.wishes[position];
    if (wish) wish.quantity = quantity;
  }

  @qry listWishes(): Wish[] {
    return this.wishes;
  }
}
