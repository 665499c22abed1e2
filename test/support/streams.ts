/** Returns a list that receives the values of a stream, and then the code of its error. */
export function collect(stream: AsyncIterable<unknown>): readonly unknown[] {
  const seen: unknown[] = [];
  const read = async (): Promise<void> => {
    for await (const value of stream) seen.push(value);
  };
  read().catch(({ code }) => seen.push(code));
  return seen;
}
