/** The data and the calls of the marketplace. They follow from their ordinals, so all systems get the same. */
import { hash } from 'node:crypto';
import { stableHash } from 'decoraft/internal/base';
import { callEach } from '../state/rig.js';
import type { Market } from './market.js';

/** The size of a data set is a multiple of this. */
export const PRODUCTS_PER_OUTLET = 5_000;
/** The rows of one call of an import, and also those of a category, a brand and a wish list. */
const BATCH = 250;
const IMPORTS_IN_FLIGHT = 4;
const CALLERS = 64;
const KINDS_OF_ROWS = 5;
const PLENTY = 10_000_000;

interface Operation {
  run(ordinal: number): Promise<unknown>;
  /** Reads the data that the write with this ordinal has changed. */
  readBack?(ordinal: number): Promise<unknown>;
}

const getMember = (at: number): string => `member-${at}`;
const getGroup = (at: number): string => `group-${Math.floor(at / BATCH)}`;
const getOutlet = (at: number): string => `outlet-${Math.floor(at / PRODUCTS_PER_OUTLET)}`;
const draw = (purpose: string, ordinal: number, count: number): number =>
  stableHash(`${purpose} ${ordinal}`) % count;

/** Returns a text that differs for each ordinal, so that compression does not favour a system. */
export function createText(ordinal: number, length: number): string {
  let text = '';
  while (text.length < length) text += hash('sha512', `${ordinal} ${length} ${text.length}`);
  return text.slice(0, length);
}

/** Imports `size` rows of each kind. Returns the rows per second, without the time to make them up. */
export async function importRows(market: Market, size: number): Promise<number> {
  const imports = Array.from({ length: size / BATCH }, (_, at) =>
    prepareImports(market, size, at * BATCH),
  ).flat();
  const startMs = performance.now();
  await callEach(0, imports.length, IMPORTS_IN_FLIGHT, (at) => imports[at]!());
  return (1_000 * KINDS_OF_ROWS * size) / (performance.now() - startMs);
}

function prepareImports(market: Market, size: number, first: number): (() => Promise<unknown>)[] {
  const ordinals = Array.from({ length: BATCH }, (_, at) => first + at);
  const members = ordinals.map((at) => ({ key: getMember(at), name: createText(at, 16), credits: PLENTY }));
  const listings = ordinals.map((at) => ({
    key: `listing-${at}`,
    category: getGroup(at),
    seller: getMember(draw('seller', at, size)),
    price: 1_000 + draw('price', at, 100_000),
    title: createText(at, 32),
    description: createText(at, 320),
  }));
  const reviews = ordinals.map((at) => ({
    reviewer: getMember(draw('reviewer', at, size)),
    text: createText(at, 120),
  }));
  const products = ordinals.map((at) => ({
    number: at % PRODUCTS_PER_OUTLET,
    label: createText(at, 48),
    price: draw('price', at, 10_000),
    units: 100_000 + draw('units', at, 1_000),
  }));
  const wishes = ordinals.map((at) => ({ position: at % BATCH, label: createText(at, 80), quantity: 1 }));
  return [
    () => market.addMembers(members),
    () => market.addListings(listings),
    () => market.addReviews(getGroup(first), reviews),
    () => market.addProducts(getOutlet(first), products),
    () => market.addWishes(getGroup(first), wishes),
  ];
}

/** Returns the operations by their labels in the table. Each picks its keys evenly from all data. */
export function listOperations(market: Market, size: number): Record<string, Operation> {
  const pick = (ordinal: number): number => draw('row', ordinal, size);
  const member = (ordinal: number): string => getMember(pick(ordinal));
  const group = (ordinal: number): string => getGroup(pick(ordinal));
  const outlet = (ordinal: number): string => getOutlet(pick(ordinal));
  const payTo = (getPayee: (ordinal: number) => number): Operation => {
    const getPair = (ordinal: number): [payer: string, payee: string] => {
      const payee = getPayee(ordinal);
      return [getMember((payee + 1 + draw('payer', ordinal, size - 1)) % size), getMember(payee)];
    };
    return {
      run: (ordinal) => market.pay(...getPair(ordinal), 1 + (ordinal % 9)),
      readBack: (ordinal) =>
        Promise.all(getPair(ordinal).flatMap((key) => [market.getProfile(key), market.listPayments(key)])),
    };
  };
  return {
    'read one entity': { run: (ordinal) => market.getProfile(member(ordinal)) },
    'read the newest 50 rows': { run: (ordinal) => market.listReviews(group(ordinal)) },
    'join an index page with 20 names': { run: (ordinal) => market.listCheapest(group(ordinal)) },
    'sum 1,000 rows': {
      run: (ordinal) =>
        market.countUnits(outlet(ordinal), draw('first', ordinal, PRODUCTS_PER_OUTLET - 1_000)),
    },
    'insert a row with an index': {
      run: (ordinal) =>
        market.addReview(group(ordinal), { reviewer: member(-ordinal), text: createText(ordinal, 120) }),
      readBack: (ordinal) => market.listReviews(group(ordinal)),
    },
    'change an entity with two indexes': {
      run: (ordinal) => market.setPrice(`listing-${pick(ordinal)}`, ordinal),
      readBack: (ordinal) => market.listCheapest(group(ordinal)),
    },
    'pay any member': payTo(pick),
    'pay one busy member': payTo(() => 0),
    'sell 10 products: write 21 rows': {
      run: (ordinal) => market.sell(outlet(ordinal), member(-ordinal), fillBasket(ordinal)),
      readBack: (ordinal) =>
        Promise.all([market.listSoldPrices(outlet(ordinal)), market.countUnits(outlet(ordinal), 0)]),
    },
    'edit a document of 250 items': {
      run: (ordinal) => market.setQuantity(group(ordinal), pick(ordinal) % BATCH, ordinal),
      readBack: (ordinal) => market.listWishes(group(ordinal)),
    },
  };
}

/** Returns one product from each tenth of an outlet, so that all ten differ. */
function fillBasket(ordinal: number): number[] {
  const width = PRODUCTS_PER_OUTLET / 10;
  return Array.from({ length: 10 }, (_, at) => at * width + draw(`product ${at}`, ordinal, width));
}

/** Returns the calls per second. */
export async function measureRate(call: () => Promise<unknown>, durationMs: number): Promise<number> {
  const startMs = performance.now();
  let count = 0;
  const runCaller = async (): Promise<void> => {
    for (; performance.now() - startMs < durationMs; count++) await call();
  };
  await Promise.all(Array.from({ length: CALLERS }, runCaller));
  return (1_000 * count) / (performance.now() - startMs);
}
