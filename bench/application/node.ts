/** A node of the marketplace, with the options in `BENCH_OPTIONS`. `release.ts` builds and starts it. */
import { entities, startNode } from 'decoraft/server';
import { Brand, Listing, Member, Outlet, WishList } from './generated/operations.js';

await startNode({
  ...(JSON.parse(process.env['BENCH_OPTIONS']!) as object),
  insecure: true,
  machines: {
    members: entities(Member),
    listings: entities(Listing),
    brands: entities(Brand),
    outlets: entities(Outlet),
    wishLists: entities(WishList),
  },
});
