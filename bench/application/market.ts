import type { Cluster } from 'decoraft/client';
import { createAppClient } from './generated/client.js';
import type { Offer, Product, Profile, Review, Wish } from './market.machine.js';

/** The calls of the marketplace's backend. `sql-market.mjs` has the same functions for PostgreSQL. */
export type Market = ReturnType<typeof openMarket>;

const PATIENT = { timeoutMs: 60_000 };

export function openMarket(cluster: Cluster) {
  const { brands, categories, listings, members, outlets, wishLists } = createAppClient(cluster, PATIENT);
  return {
    addMembers: (rows: (Profile & { key: string })[]) =>
      Promise.all(rows.map(({ key, ...profile }) => members.get(key).register(profile))),
    addListings: (rows: (Offer & { key: string })[]) =>
      Promise.all(rows.map(({ key, ...offer }) => listings.get(key).publish(offer))),
    addReviews: (brand: string, rows: Review[]) => brands.get(brand).addReviews(rows),
    addProducts: (outlet: string, rows: Product[]) => outlets.get(outlet).addProducts(rows),
    addWishes: (list: string, rows: Wish[]) => wishLists.get(list).addWishes(rows),
    /** Only PostgreSQL has work to do after an import. */
    analyze: async () => {},

    getProfile: (member: string) => members.get(member).getProfile(),
    listPayments: (member: string) => members.get(member).listPayments(),
    listReviews: (brand: string) => brands.get(brand).listReviews(),
    listSoldPrices: (outlet: string) => outlets.get(outlet).listSoldPrices(),
    listWishes: (list: string) => wishLists.get(list).listWishes(),
    countUnits: (outlet: string, firstNumber: number) => outlets.get(outlet).countUnits(firstNumber),
    listCheapest: (category: string) => categories.get(category).listCheapest(),

    addReview: (brand: string, review: Review) => brands.get(brand).addReviews([review]),
    setPrice: (listing: string, price: number) => listings.get(listing).setPrice(price),
    pay: (payer: string, payee: string, credits: number) => members.get(payer).pay(payee, credits),
    sell: (outlet: string, buyer: string, numbers: number[]) => outlets.get(outlet).sell(buyer, numbers),
    setQuantity: (list: string, position: number, quantity: number) =>
      wishLists.get(list).setQuantity(position, quantity),
    close: () => cluster.close(),
  };
}
