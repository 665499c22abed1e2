/** The `Market` of `market.ts` in PostgreSQL. Each call is one prepared statement, and so one round trip. */
import { Pool } from 'pg';

/** One for each caller, so that their commits can share a flush. */
const POOL_SIZE = 64;
const DEADLOCK = '40P01';

const SCHEMA = `
  CREATE TABLE members (key text PRIMARY KEY, name text, credits int CHECK (credits >= 0));
  CREATE TABLE payments (member text, id bigserial, partner text, credits int, PRIMARY KEY (member, id));
  CREATE TABLE listings (key text PRIMARY KEY, category text, seller text, price int, title text, description text);
  CREATE INDEX ON listings (category, price, key) INCLUDE (title, seller);
  CREATE INDEX ON listings (seller, price, key);
  CREATE TABLE reviews (brand text, id bigserial, reviewer text, text text, PRIMARY KEY (brand, id));
  CREATE INDEX ON reviews (brand, reviewer);
  CREATE TABLE products (
    outlet text, number int, label text, price int, units int CHECK (units >= 0), PRIMARY KEY (outlet, number));
  CREATE TABLE sales (outlet text, id bigserial, buyer text, total int, PRIMARY KEY (outlet, id));
  CREATE TABLE sold_prices (outlet text, sale bigint, product int, price int, PRIMARY KEY (outlet, sale, product));
  CREATE TABLE wishes (list text, position int, label text, quantity int, PRIMARY KEY (list, position));`;

const STATEMENTS = {
  addMembers: 'INSERT INTO members SELECT * FROM json_populate_recordset(NULL::members, $1)',
  addListings: 'INSERT INTO listings SELECT * FROM json_populate_recordset(NULL::listings, $1)',
  addReviews: `INSERT INTO reviews (brand, reviewer, text)
    SELECT $1, reviewer, text FROM json_populate_recordset(NULL::reviews, $2)`,
  addProducts: `INSERT INTO products
    SELECT $1, number, label, price, units FROM json_populate_recordset(NULL::products, $2)`,
  addWishes: `INSERT INTO wishes
    SELECT $1, position, label, quantity FROM json_populate_recordset(NULL::wishes, $2)`,
  analyze: 'VACUUM ANALYZE',

  getProfile: 'SELECT name, credits FROM members WHERE key = $1',
  listPayments: 'SELECT partner, credits FROM payments WHERE member = $1 ORDER BY id LIMIT 100',
  listReviews: 'SELECT reviewer, text FROM reviews WHERE brand = $1 ORDER BY id DESC LIMIT 50',
  listSoldPrices: 'SELECT price FROM sold_prices WHERE outlet = $1 ORDER BY sale, product LIMIT 100',
  listWishes: 'SELECT position, label, quantity FROM wishes WHERE list = $1 ORDER BY position',
  countUnits: 'SELECT sum(units)::int FROM products WHERE outlet = $1 AND number BETWEEN $2 AND $2 + 999',
  listCheapest: `SELECT title, name FROM listings JOIN members ON members.key = seller
    WHERE category = $1 ORDER BY price, listings.key LIMIT 20`,

  addReview: 'INSERT INTO reviews (brand, reviewer, text) VALUES ($1, $2, $3)',
  setPrice: 'UPDATE listings SET price = $2 WHERE key = $1',
  pay: `WITH recorded AS (
      INSERT INTO payments (member, partner, credits) VALUES ($1, $2, -$3::int), ($2, $1, $3))
    UPDATE members SET credits = CASE WHEN key = $1 THEN credits - $3 ELSE credits + $3 END
    WHERE key IN ($1, $2)`,
  sell: `WITH sold AS (
      UPDATE products SET units = units - 1 WHERE outlet = $1 AND number = ANY ($3) RETURNING number, price),
    sale AS (
      INSERT INTO sales (outlet, buyer, total) VALUES ($1, $2, (SELECT sum(price) FROM sold)) RETURNING *),
    recorded AS (INSERT INTO sold_prices SELECT outlet, id, number, price FROM sale CROSS JOIN sold)
    SELECT total FROM sale`,
  setQuantity: 'UPDATE wishes SET quantity = $3 WHERE list = $1 AND position = $2',
};

/** Creates the tables in an empty database. */
export async function openSqlMarket(connectionString) {
  const pool = new Pool({ connectionString, max: POOL_SIZE, idleTimeoutMillis: 0 });
  await pool.query(SCHEMA);

  async function execute(name, ...values) {
    try {
      return (await pool.query({ name, text: STATEMENTS[name], values })).rows;
    } catch (error) {
      if (error.code === DEADLOCK) return execute(name, ...values);
      throw error;
    }
  }

  return {
    addMembers: (rows) => execute('addMembers', JSON.stringify(rows)),
    addListings: (rows) => execute('addListings', JSON.stringify(rows)),
    addReviews: (brand, rows) => execute('addReviews', brand, JSON.stringify(rows)),
    addProducts: (outlet, rows) => execute('addProducts', outlet, JSON.stringify(rows)),
    addWishes: (list, rows) => execute('addWishes', list, JSON.stringify(rows)),
    analyze: () => execute('analyze'),

    getProfile: async (member) => (await execute('getProfile', member))[0],
    listPayments: (member) => execute('listPayments', member),
    listReviews: (brand) => execute('listReviews', brand),
    listSoldPrices: async (outlet) => (await execute('listSoldPrices', outlet)).map(({ price }) => price),
    listWishes: (list) => execute('listWishes', list),
    countUnits: async (...args) => (await execute('countUnits', ...args))[0].sum,
    listCheapest: (category) => execute('listCheapest', category),

    addReview: async (brand, { reviewer, text }) => void (await execute('addReview', brand, reviewer, text)),
    setPrice: async (...args) => void (await execute('setPrice', ...args)),
    pay: async (...args) => void (await execute('pay', ...args)),
    sell: async (...args) => (await execute('sell', ...args))[0].total,
    setQuantity: async (...args) => void (await execute('setQuantity', ...args)),
    close: () => pool.end(),
  };
}
