// Loro 1.20.0 mistreats siblings with equal positions. This needs no harness: `node loro-equal-positions.mjs`.
import { LoroDoc, UndoManager } from "loro-crdt";

function replica(id) {
  const doc = new LoroDoc();
  doc.setPeerId(id);
  return { doc, tree: doc.getTree("tree") };
}

function create({ tree }, name, place) {
  const node = tree.createNode(undefined, place);
  node.data.set("name", name);
  return node.id;
}

const merge = (reader, writer) => reader.doc.import(writer.doc.export({ mode: "update" }));
const names = ({ tree }) => tree.roots().map((node) => node.data.get("name")).join("");

// Both replicas show x and y, which have the same fractional index.
function twoSiblings() {
  const [a, b] = [replica(1), replica(2)];
  const x = create(a, "x", 0);
  const y = create(b, "y", 0);
  merge(a, b);
  merge(b, a);
  return { a, b, x, y };
}

function createBesideADelete() {
  const { a, b, y } = twoSiblings();
  a.tree.delete(y);
  create(b, "n", 1); // Loro also moves y, to make room
  merge(a, b);
  return names(a);
}

function undoAMove() {
  const { a, x } = twoSiblings();
  const history = new UndoManager(a.doc, { mergeInterval: 0 });
  a.tree.move(x, undefined, 1);
  a.doc.commit();
  history.undo();
  return names(a);
}

console.log(`after the delete of y, xy becomes ${createBesideADelete()}; after a move and its undo, ${undoAMove()}`);
