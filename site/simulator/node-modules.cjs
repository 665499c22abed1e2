/** Stands in for all `node:` modules. Simulated nodes open no files or sockets, so they need only paths and checksums. */
const { buf } = require('crc-32');
const { dirname, join, resolve } = require('pathe');

/** A node looks for the sources of its release, and also runs without them. */
const existsSync = () => false;

module.exports = { dirname, existsSync, join, resolve, crc32: (bytes, seed) => buf(bytes, seed) >>> 0 };
