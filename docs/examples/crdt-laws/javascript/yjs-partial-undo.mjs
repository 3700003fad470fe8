// Yjs 13.6.33 undoes only a part of an insert. This script needs no harness: `node yjs-partial-undo.mjs`.
import * as Y from "yjs";

const text = new Y.Doc().getText();
const history = new Y.UndoManager(text, { captureTimeout: 0 });

text.insert(0, "abc");
text.delete(0, 2);
history.undo(); // a copy of "ab" comes back
text.insert(1, "x"); // this splits the copy
history.undo();
history.undo();

console.log(`with ${history.undoStack.length} steps left to undo, the text is "${text}"`);
