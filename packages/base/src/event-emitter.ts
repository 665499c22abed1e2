/** Typed events by name. In a file of its own, so that bundlers leave the library out of pages. */
export { EventEmitter } from 'eventemitter3';
