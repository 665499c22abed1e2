/** Stands in for all `node:` modules. Simulated nodes open no files or sockets, so they need only paths and checksums. */
const { buf } = require('crc-32');
const { dirname, join } = require('pathe');

module.exports = { dirname, join, crc32: (bytes, seed) => buf(bytes, seed) >>> 0 };
