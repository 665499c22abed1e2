import type { RowKey, RowRange } from '../base/index.js';

interface Node<Item> extends RowRange {
  readonly item: Item;
  /** Orders the nodes with equal `from`. */
  readonly serial: number;
  /** Pseudorandom. A parent has a higher one. */
  readonly priority: number;
  /** The highest `to` in this subtree. */
  end: RowKey;
  left?: Tree<Item>;
  right?: Tree<Item>;
}

type Tree<Item> = Node<Item> | undefined;

/** Finds the ranges that contain a key, in logarithmic time for each. A treap, ordered by `from`. */
export class Intervals<Item> {
  #root: Tree<Item>;
  #serial = 0;
  #priority = 1;

  /** Returns a function that removes the range. Call it at most once. */
  add({ from, to }: RowRange, item: Item): () => void {
    // Lehmer's generator.
    const priority = (this.#priority = (this.#priority * 48_271) % 0x7fff_ffff);
    const node: Node<Item> = { from, to, item, serial: this.#serial++, priority, end: to };
    const [before, after] = split(this.#root, node);
    this.#root = join(join(before, node), after);
    return () => void (this.#root = join(...split(this.#root, node)));
  }

  find(key: RowKey): Item[] {
    const items: Item[] = [];
    const visit = (tree: Tree<Item>): void => {
      if (!tree || tree.end <= key) return;
      visit(tree.left);
      if (tree.from > key) return;
      if (key < tree.to) items.push(tree.item);
      visit(tree.right);
    };
    visit(this.#root);
    return items;
  }
}

/** Returns the nodes before and after `node`, without it. */
function split<Item>(tree: Tree<Item>, node: Node<Item>): [Tree<Item>, Tree<Item>] {
  if (!tree || tree === node) return [tree?.left, tree?.right];
  const isBefore = tree.from === node.from ? tree.serial < node.serial : tree.from < node.from;
  const [before, after] = split(isBefore ? tree.right : tree.left, node);
  return isBefore ? [link(tree.left, tree, before), after] : [before, link(after, tree, tree.right)];
}

function join<Item>(before: Tree<Item>, after: Tree<Item>): Tree<Item> {
  if (!before || !after) return before ?? after;
  return before.priority > after.priority
    ? link(before.left, before, join(before.right, after))
    : link(join(before, after.left), after, after.right);
}

function link<Item>(left: Tree<Item>, node: Node<Item>, right: Tree<Item>): Node<Item> {
  node.left = left;
  node.right = right;
  node.end = left && left.end > node.to ? left.end : node.to;
  if (right && right.end > node.end) node.end = right.end;
  return node;
}
