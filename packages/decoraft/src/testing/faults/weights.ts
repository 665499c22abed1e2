/** All kinds of faults in a simulation. */
export type FaultKind =
  | 'kill'
  | 'power-cut'
  | 'split'
  | 'isolation'
  | 'one-way'
  | 'bridge'
  | 'flapping'
  | 'slow-link'
  | 'broken-connection'
  | 'half-open'
  | 'refused'
  | 'drop-storm'
  | 'duplicate-storm'
  | 'reorder-storm'
  | 'pause'
  | 'clock-jump'
  | 'clock-drift'
  | 'slow-disk'
  | 'disk-full'
  | 'no-descriptors'
  | 'flush-error'
  | 'bit-flip'
  | 'join'
  | 'remove'
  | 'replace'
  | 'transfer'
  | 'snapshot'
  | 'hung-disk'
  | 'silent-host';

/** Relative frequency of each kind. Omitted kinds have their default. */
export type FaultWeights = Partial<Readonly<Record<FaultKind, number>>>;
