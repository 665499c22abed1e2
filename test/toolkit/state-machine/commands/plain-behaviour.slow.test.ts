import { testMachine } from 'decoraft/testing';
import { describe, expect, it } from 'vitest';
import { Probed } from './plain-behaviour/generated/operations.js';
import { PROBES, VALUES } from './plain-behaviour/probed.machine.js';

describe.each(Object.entries(PROBES))('%s behaves in a command as it does outside', (probeName, probe) => {
  it.each(Object.entries(VALUES))('for %s', (valueName, create) => {
    const probed = testMachine(new Probed());
    probed.fill(valueName);
    expect(probed.run(probeName, valueName)).toEqual([1, probe(create(1), create(2), create(1))]);
  });
});
