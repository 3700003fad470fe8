// In Yjs 13.6.33, a delete makes a plain letter bold. This script needs no harness: `node yjs-spreading-mark.mjs`.
import * as Y from "yjs";

const saved = new Y.Doc();
saved.getText().insert(0, "abc");
saved.getText().format(0, 1, { bold: true });

const loaded = new Y.Doc();
Y.applyUpdate(loaded, Y.encodeStateAsUpdate(saved));
const text = loaded.getText(); // only after the load
text.delete(1, 1);

console.log(`only a was bold, and now: ${JSON.stringify(text.toDelta())}`);
