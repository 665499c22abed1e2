export * from './the_clock_through_reexports.far.helper.js';
export { since as default } from './the_clock_through_reexports.far.helper.js';
