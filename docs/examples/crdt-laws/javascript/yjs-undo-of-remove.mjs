// Yjs 13.6.33 cannot undo a remove from a map. This script needs no harness: `node yjs-undo-of-remove.mjs`.
import * as Y from "yjs";

const map = new Y.Doc().getMap();
map.set("x", "first");
const history = new Y.UndoManager(map, { captureTimeout: 0 });

map.delete("x");
for (const value of ["second", "third"]) {
  map.set("x", value);
  history.undo();
}
history.undo();

console.log(`x was first, and is ${map.get("x")} after all edits are undone`);
